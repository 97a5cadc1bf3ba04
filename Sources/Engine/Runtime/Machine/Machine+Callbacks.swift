package import FluentSyntax

/// Support for callbacks, which a program passes to its host to be called when an event occurs.
extension Machine where Host: ~Copyable {
    /// Registers the last argument (a function or a map of functions) as a callback.
    ///
    /// Returns the arguments with the callback's index appended.
    mutating func hold(_ arguments: Elements) throws(Code) -> Elements {
        let extended = try self.workspace.makeElements(arguments.count + 1)
        for index in 0..<arguments.count { extended[index] = arguments[index] }
        extended[arguments.count] = Value(Int64(self.held.count))
        self.held.append(arguments[arguments.count - 1])
        return extended
    }

    /// Calls a registered callback.
    ///
    /// - Parameters:
    ///   - number: The number that the host received for the function.
    ///   - member: The key of the function, if a map of functions was registered.
    ///   - arguments: The arguments as JSON.
    ///   - stored: Further arguments in the store's binary encoding. A nil element is passed as the value nil.
    ///   - range: The source range at which the function was passed.
    /// - Returns: The function's result, or nil if there is no such member.
    /// - Throws: The error that the function raises.
    package mutating func call(
        held number: Int,
        member: String? = nil,
        _ arguments: [[UInt8]] = [],
        stored: [[UInt8]?] = [],
        at range: SourceRange
    ) throws(EvaluationError) -> Value? {
        guard let stub = self.program.stubs[.apply] else {
            preconditionFailure("every builtin that calls functions has a compiled form")
        }
        let call: (function: Value, arguments: Value)?
        do throws(Code) {
            try self.collectBetweenForms()
            call = try self.prepare(held: number, member, arguments, stored)
        } catch {
            throw EvaluationError(error, at: range)
        }
        guard let call else { return nil }
        return try self.call(stub, call.function, call.arguments)
    }

    private mutating func prepare(
        held number: Int,
        _ member: String?,
        _ arguments: [[UInt8]],
        _ stored: [[UInt8]?]
    ) throws(Code) -> (function: Value, arguments: Value)? {
        let list = try self.workspace.makeElements(arguments.count + stored.count)
        for index in 0..<list.count { list[index] = .nil }
        for case (let index, let bytes?) in stored.enumerated() {
            list[arguments.count + index] = try ValueCodec.value(of: bytes, in: &self.workspace.arena)
        }
        for (index, text) in arguments.enumerated() {
            list[index] = try self.workspace.value(ofJSON: text)
        }
        var function = self.held[number]
        if let member {
            guard function.has(.map), let found = function.member(member) else { return nil }
            function = found
        }
        return (function, Value(.list, of: list))
    }
}

extension Workspace {
    /// Parses JSON from a copy of the text, because the resulting value may point into the text.
    fileprivate mutating func value(ofJSON text: [UInt8]) throws(Code) -> Value {
        let arguments = try self.makeElements(1)
        guard let copy = self.arena.makeText(.string, utf8: String(decoding: text, as: UTF8.self)) else {
            throw self.memoryLimit
        }
        arguments[0] = copy
        return try self.perform(.parseJSON, arguments)
    }
}

extension Value {
    /// Returns this map's value for the keyword or string key with the given name.
    package func member(_ name: String) -> Value? {
        (0..<self.count).first { index in
            let key = self.pairs[2 * index]
            return key.isTextKey && key.text.string == name
        }.map { self.pairs[2 * $0 + 1] }
    }
}
