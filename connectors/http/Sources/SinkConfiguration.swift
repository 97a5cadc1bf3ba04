internal import ConnectorKit
internal import CoreTypes
internal import FluentSyntax
internal import HTTPCore

/// The settings of an `http-sink`.
struct SinkConfiguration: Sendable {
    /// The request template, which is copied and given a body for each batch.
    private(set) var request: OutboundRequest
    private(set) var limits = DeliveryQueue.Limits()

    /// The framing, or nil to use an array for JSON and lines for other formats.
    private let framing: DeliveryQueue.Framing?

    /// The limit on response bodies.
    ///
    /// The sink needs only the status and the start of an error message.
    private static let responseBytesLimit = 16 << 10
    private static let batchBytesLimit: Int64 = 16 << 20
    private static let millisecondsLimit: Int64 = 30 * 86_400_000

    static let declaration = ConnectorDeclaration(
        "http-sink",
        as: [.streamSink],
        arguments: ArgumentsDeclaration("a URL", count: 1...1) { text, _ in
            do throws(InvalidRequest) { _ = try OutboundURL(text) } catch { return "needs a URL: \(error)" }
            return nil
        },
        options: [
            OptionDeclaration("batch-bytes", Self.sizeRule),
            OptionDeclaration("batch-records", .integer(1...1_000_000)),
            OptionDeclaration("format", .format(["json", "text", "csv"])),
            OptionDeclaration("framing", .word(["array", "lines", "single"])),
            OptionDeclaration("headers", .map(example: "{:authorization (param \"token\")}", check: Self.problem)),
            OptionDeclaration("linger", Self.timeRule(atLeast: 0)),
            OptionDeclaration("max-backoff", Self.timeRule(atLeast: 1)),
            OptionDeclaration("method", .word(["POST", "PUT", "PATCH"])),
            OptionDeclaration("retry-for", Self.timeRule(atLeast: 0)),
            OptionDeclaration("escape-formulas", .boolean),
            OptionDeclaration("separator", .separator),
            OptionDeclaration("timeout", Self.timeRule(atLeast: 1)),
        ]
    ).with(ConnectorTraits(sqlNames: ["http"]) { $0.argumentOption = "url" })

    /// Creates the configuration from settings that have already been validated against ``declaration``.
    init(_ call: ConnectorSettings) throws(ConnectorError) {
        do throws(InvalidRequest) {
            let url = try OutboundURL(call.texts.first ?? "")
            self.request = OutboundRequest(method: call.text("method") ?? "POST", url: url)
            if case .map(let entries) = call.options["headers"] {
                for (name, value) in entries.sorted(by: { $0.key < $1.key }) {
                    if let header = try Self.header(name, value) { self.request.headers.append(header) }
                }
            }
            try self.request.validate()
        } catch {
            throw call.error(error.description)
        }
        self.framing = call.text("framing").flatMap { DeliveryQueue.Framing(rawValue: $0) }
        guard self.framing != .array || call.text("format") ?? "json" == "json" else {
            throw call.error(":framing 'array needs :format 'json")
        }
        guard self.framing != .single || call.integer("batch-records") ?? 1 == 1 else {
            throw call.error(":framing 'single sends one record in each request; remove :batch-records")
        }
        self.request.responseBytesLimit = Self.responseBytesLimit
        self.request.truncatesResponse = true
        // A `GET` after a redirect would succeed without delivering the records.
        self.request.preservesMethod = true
        self.readLimits(call)
    }

    private mutating func readLimits(_ call: ConnectorSettings) {
        func time(_ name: String) -> Int64? {
            call.integer(name) ?? call.text(name).flatMap { TimeSpan.milliseconds(ofText: $0) }
        }
        let bytes = call.integer("batch-bytes") ?? call.text("batch-bytes").flatMap { MemorySize.bytes(of: $0) }
        if let bytes { self.limits.batchBytes = Int(bytes) }
        if let count = call.integer("batch-records") { self.limits.batchRecordCount = Int(count) }
        if let linger = time("linger") { self.limits.lingerMilliseconds = linger }
        if let backoff = time("max-backoff") { self.limits.backoffMilliseconds = backoff }
        if let period = time("retry-for") { self.limits.retryMilliseconds = period }
        if let timeout = time("timeout") { self.request.timeoutMilliseconds = timeout }
    }

    /// Returns the request body framing and content type for the given kind of output.
    func layout(for content: SinkContent) -> (framing: DeliveryQueue.Framing, contentType: String) {
        let framing = self.framing ?? (content == .json ? .array : .lines)
        return switch content {
        case .json: (framing, framing == .lines ? "application/x-ndjson" : "application/json")
        case .csv: (framing, "text/csv; charset=utf-8")
        case .text, .bytes: (framing, "text/plain; charset=utf-8")
        }
    }

    /// Returns the header for a setting, or nil if the value is nil, which omits the header.
    private static func header(_ name: String, _ value: SettingValue) throws(InvalidRequest) -> OutboundHeader? {
        switch value {
        case .nil: return nil
        case .string(let text): return try OutboundHeader(name, text)
        case .integer(let number): return try OutboundHeader(name, String(number))
        case .boolean(let flag): return try OutboundHeader(name, String(flag))
        default: throw InvalidRequest("the value of a header must be a string, an integer or a boolean")
        }
    }

    @Sendable private static func problem(withHeader name: String, _ value: SettingValue) -> String? {
        do { _ = try self.header(name, value) } catch { return error.description }
        return nil
    }

    private static func timeRule(atLeast minimum: Int64) -> SettingRule {
        .either([
            .integer(minimum...self.millisecondsLimit, noun: "a number of milliseconds (at least \(minimum))"),
            .meaningful("a duration of at most 30 days, such as \"5 s\"") { text in
                let time = TimeSpan.milliseconds(ofText: text) ?? -1
                let isValid = (minimum...Self.millisecondsLimit).contains(time)
                return isValid ? nil : "must be a duration of at most 30 days, such as \"5 s\""
            },
        ])
    }

    private static var sizeRule: SettingRule {
        .either([
            .integer(1...self.batchBytesLimit, noun: "a number of bytes"),
            .meaningful("a size of at most \"16 MiB\"") { text in
                let isValid = (1...Self.batchBytesLimit).contains(MemorySize.bytes(of: text) ?? 0)
                return isValid ? nil : "must be a size from 1 byte to 16 MiB"
            },
        ])
    }
}
