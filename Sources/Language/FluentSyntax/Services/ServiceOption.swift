/// An option of a service, a health check, a consumer, a circuit breaker or a middleware.
///
/// The checker validates constant values with this table, and the runtime validates computed ones.
package enum ServiceOption: String, Sendable {
    case port
    case host
    case tls
    case endpoints
    case middleware
    case operations
    case idempotent
    case health
    case timeout
    case trace
    case maxBody = "max-body"
    case maxHeader = "max-header"
    case maxConnections = "max-connections"
    case maxInFlight = "max-in-flight"
    case interval
    case concurrency
    case failureThreshold = "failure-threshold"
    case successThreshold = "success-threshold"
    case halfOpenAfter = "half-open-after"
    case count
    case per
    case origins
    case expose
    case credentials

    // These two options are added during lowering and are not written in programs.
    case function
    case queue

    static let ofService: [Self] = [
        .port, .host, .tls, .endpoints, .middleware, .operations, .idempotent, .health, .timeout, .trace, .maxBody,
        .maxHeader, .maxConnections, .maxInFlight,
    ]
    static let ofHealthCheck: [Self] = [.interval, .timeout]
    static let ofConsumer: [Self] = [.concurrency, .timeout]
    static let ofCircuitBreaker: [Self] = [.failureThreshold, .successThreshold, .timeout, .halfOpenAfter]

    /// Returns the map key for the single closure that captures all options of a definition.
    ///
    /// A closure is serialised with the globals that it uses, so a single closure lets all functions in the definition
    /// share one copy of the globals.
    package static func closureKey(of builtin: Builtin) -> String { " " + builtin.name }

    private static let longestMilliseconds: Int64 = 366 * 86_400_000

    /// Returns the value of a numeric option as milliseconds, bytes or a count, or nil if it is invalid.
    package func number(in value: Constant) -> Int64? {
        // Command-line parameters are strings.
        let integer: Int64? =
            if case .integer(let number) = value { number } else { value.optionText.flatMap { Int64($0) } }
        let (number, range): (Int64?, ClosedRange<Int64>) =
            switch self {
            case .port: (integer, 0...65_535)
            case .timeout, .interval, .halfOpenAfter, .per:
                (integer ?? TimeSpan.milliseconds(of: value), 1...Self.longestMilliseconds)
            case .maxBody: (integer ?? value.optionText.flatMap(MemorySize.bytes), 0...(64 << 20))
            case .maxHeader: (integer ?? value.optionText.flatMap(MemorySize.bytes), 256...(1 << 20))
            case .concurrency: (integer, 1...1_000)
            case .maxInFlight: (integer, 1...20_000)
            default: (integer, 1...1_000_000_000)
            }
        return number.flatMap { range.contains($0) ? $0 : nil }
    }

    /// Returns the error message for an invalid value, or nil if the value is valid.
    package func problem(with value: Constant) -> String? {
        guard let expected = self.expectation(unmetBy: value) else { return nil }
        return "the option :\(self.rawValue) needs \(expected), found \(value.foundText)"
    }

    private func expectation(unmetBy value: Constant) -> String? {
        let isNumber = self.number(in: value) != nil
        let (isValid, expected): (Bool, String) =
            switch self {
            case .port: (isNumber, "a number from 0 to 65535")
            case .timeout, .interval, .halfOpenAfter, .per: (isNumber, "milliseconds, or a duration such as \"5 s\"")
            case .maxBody: (isNumber, "bytes, or a size such as \"4MiB\", up to 64MiB")
            case .maxHeader: (isNumber, "bytes, or a size such as \"32KiB\", from 256 bytes to 1MiB")
            case .concurrency: (isNumber, "a number from 1 to 1000")
            case .maxInFlight: (isNumber, "a number from 1 to 20000")
            case .maxConnections, .failureThreshold, .successThreshold, .count: (isNumber, "a positive integer")
            case .host: (value.optionText != nil, "an address such as \"0.0.0.0\"")
            case .trace, .credentials: (value == .boolean(true) || value == .boolean(false), "true or false")
            case .tls:
                (
                    value[text: "certificate"]?.optionText != nil && value[text: "key"]?.optionText != nil,
                    "{:certificate \"chain.pem\" :key \"key.pem\"}"
                )
            case .idempotent, .health, .origins, .expose:
                (value.listElements?.allSatisfy { $0.optionText != nil } == true, "a list of names")
            case .endpoints: (value.listElements != nil, "a list of routes such as [(GET \"/\" handler)]")
            case .middleware: (value.listElements != nil, "a list of functions")
            case .operations: (value.mapEntries != nil, "a map from names to functions")
            case .function, .queue: (true, "")
            }
        return isValid ? nil : expected
    }
}

extension Constant {
    package var listElements: [Constant]? {
        if case .list(let elements) = self { elements } else { nil }
    }

    package var mapEntries: [ConstantEntry]? {
        if case .map(let entries) = self { entries } else { nil }
    }

    /// The value in this map whose key is a keyword, string or symbol with the given text.
    package subscript(text name: String) -> Constant? { self.mapEntries?.first { $0.key.optionText == name }?.value }
}
