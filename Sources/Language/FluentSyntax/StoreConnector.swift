/// The calls that connect a job to the transactional store.
package enum StoreConnector: String, CaseIterable, Sendable {
    case map = "distributed-map"
    case queue = "distributed-queue"
    case changes

    /// The call that represents an actor type used as a sink.
    ///
    /// This internal name cannot appear in a program.
    case actorType = "(actor type)"

    package var isSink: Bool { self != .changes }
    package var isSource: Bool { self == .queue || self == .changes }

    /// The valid range of `:retain` in bytes.
    ///
    /// This option limits how much change history the store keeps for one reader.
    package static let retainedBytes: ClosedRange<Int64> = (1 << 20)...(1 << 30)
    package static let retainedBytesDefault: Int64 = 256 << 20

    package static let changesUsage = "(changes (distributed-map \"name\") :retain \"256MiB\")"

    /// Returns a `:retain` value in bytes, or nil if it is invalid.
    package static func retainedBytes(of value: Constant) -> Int64? {
        let bytes: Int64? =
            if case .integer(let count) = value { count } else { value.optionText.flatMap(MemorySize.bytes) }
        return bytes.flatMap { self.retainedBytes.contains($0) ? $0 : nil }
    }

    package static let retainProblem = "the option :retain needs a size from \"1MiB\" to \"1GiB\""

    /// Returns the error message for a map that is not strongly consistent.
    ///
    /// `use` describes how the job uses the map.
    package static func consistencyProblem(_ use: String) -> String {
        "an eventually consistent map cannot be \(use), because it has no transactions and its changes are unordered; "
            + "use a map with :consistency 'strong"
    }
}

extension ConnectorCall {
    /// Whether the call refers to a map whose `:consistency` is not `'strong`.
    package var isEventualMap: Bool {
        let consistency = self.options.first { $0.name == "consistency" }?.value.optionText
        return self.name == StoreConnector.map.rawValue && consistency ?? "strong" != "strong"
    }
}
