/// The properties of a builtin, as defined in its table row or derived from it.
extension Builtin {
    /// The names of a builtin and the number of arguments that it accepts.
    package struct Signature: Hashable, Sendable {
        package let name: String
        package let minimumCount: Int
        /// The maximum number of arguments, or nil if there is no limit.
        package let maximumCount: Int?
        package let aliases: [String]
    }

    package var signature: Signature { Self.definitions[Int(self.rawValue)].signature }
    package var name: String { Self.definitions[Int(self.rawValue)].signature.name }
    package var handler: BuiltinDefinition.Handler { Self.definitions[Int(self.rawValue)].handler }
    package var effects: BuiltinDefinition.Effects { Self.definitions[Int(self.rawValue)].effects }
    package var context: BuiltinDefinition.Context { Self.definitions[Int(self.rawValue)].context }
    package var journaling: BuiltinDefinition.Journaling { Self.definitions[Int(self.rawValue)].journaling }
    var optionNames: [String] { Self.definitions[Int(self.rawValue)].optionNames }

    /// The call syntax, for error messages, such as `(split text separator)`.
    package var usage: String {
        let arguments = Self.definitions[Int(self.rawValue)].argumentNames
        return arguments.isEmpty ? "(\(self.name))" : "(\(self.name) \(arguments))"
    }

    package var hasEffects: Bool { !self.effects.isEmpty }

    /// The required kind of distributed data structure for the first argument, or nil if the builtin does not access
    /// the store.
    package var dataForm: DataForm? {
        if case .store(let form) = self.handler { return form }
        return self.handler == .mapLookup ? .map : nil
    }

    /// Whether the builtin accesses individual store entries, which an actor or a transaction can do atomically.
    package var isStoreOperation: Bool {
        self.handler == .mapLookup ? self != .keys : self.dataForm != nil && self.context == .transactional
    }

    /// Whether the builtin has an effect that is deferred until the actor's current step commits.
    package var isActorEffect: Bool {
        self.handler == .output
            || self.handler == .actors && (self.context == .topLevelOrActor || self.context == .only(.actor))
    }

    /// Whether the builtin depends on the record that a stream is processing.
    package var isAboutRecord: Bool {
        [.only(.lookup), .only(.side), .only(.record), .only(.file)].contains(self.context)
    }

    /// Whether the builtin writes a line to the log, which the functions of a stream may do.
    package var isLog: Bool { [.logInfo, .logWarn, .logError].contains(self) }

    var worksInActors: Bool { ![.topLevel, .topLevelOrTask, .blocking].contains(self.context) }

    package var isRefusedInTransactions: Bool {
        [.topLevel, .topLevelOrTask, .blocking, .topLevelOrActor].contains(self.context)
    }

    /// Whether the builtin only builds or reads a value such as a route, request or response, so that any host can
    /// evaluate it.
    package var isServiceValue: Bool { self.handler == .services && self.context == .outsideJobs }

    /// Whether a task or a transient actor delegates the call to its service environment.
    package var isExternalCall: Bool {
        self.handler == .services || self.handler == .http
            || (self.handler == .cluster && self.context == .topLevelOrTask)
    }

    /// Whether the builtin's name stands for its value, like a variable.
    var isReadByName: Bool { self == .state || self == .groupKey }

    package var isRoute: Bool { [.getRoute, .postRoute, .putRoute, .patchRoute, .deleteRoute].contains(self) }

    /// Whether the builtin's name refers to a middleware function.
    package var isMiddleware: Bool { [.rateLimit, .requireToken, .logRequests, .cors].contains(self) }
}
