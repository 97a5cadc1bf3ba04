internal import Columns
internal import ConnectorKit
internal import TableKit

/// The position at which a job starts reading a topic for the first time.
enum StartPosition: Hashable, Sendable {
    case earliest
    case latest
    /// The consumer group's committed offset, or the start of the partition if there is no committed offset.
    case committed
    /// The consumer group's committed offset, or the end of the partition if there is no committed offset.
    case committedOrLatest
    /// The first record at or after this time, in milliseconds since 1970.
    case time(Int64)

    static let option = OptionDeclaration(
        "from",
        .either(
            [
                .word(["earliest", "latest", "committed", "committed-or-latest"])
            ] + Self.timeRules
        )
    )

    static let endRule = SettingRule.either([.word(["latest"])] + Self.timeRules)
    static let endRefusal = "only a batch job can read a topic up to an end; remove the option"

    private static let timeRules: [SettingRule] = [
        .integer(0...Int64.max, noun: "a timestamp in milliseconds since 1970"),
        .meaningful("a time such as \"2026-03-05 14:00\"") {
            Self.milliseconds(of: .string($0)) == nil ? "is not a time" : nil
        },
    ]

    /// Returns the milliseconds of an option that is a time, which is in UTC unless it has an offset.
    private static func milliseconds(of value: SettingValue?) -> Int64? {
        if case .integer(let time)? = value { return time }
        guard case .string(let text)? = value, text.first?.isNumber == true,
            let parsed = try? TextConversion.parse(Column(.bytes, [.text(text)]), as: .timestamptz, isLenient: true),
            case .int64(let microseconds) = parsed[0]
        else { return nil }
        return max((microseconds + 999) / 1_000, 0)
    }

    /// Returns the settings with which a batch job reads the topics of a call.
    static func scan(_ call: ConnectorSettings) throws(ConnectorError) -> LogScan {
        let (start, end) = (Self.milliseconds(of: call.options["from"]), Self.milliseconds(of: call.options["until"]))
        guard start ?? 0 <= end ?? .max else { throw call.error("option :until must not be earlier than the start") }
        var scan = LogScan()
        if start != nil || end != nil { scan.times = (start ?? 0)..<(end ?? .max) }
        scan.isText = call.text("format") == "text"
        return scan
    }

    /// The validation rule that requires a consumer group when reading starts from committed offsets.
    static let groupNeed = SettingNeed(
        "group",
        defaults: ["kafka.group.id"],
        predicate: "uses :from 'committed but specifies no consumer group",
        help: "set :group to the consumer group whose offsets should be used, or run with -D kafka.group.id=name"
    ) { call in
        guard case .some(.string(let word)) = call.options["from"] else { return false }
        return word == "committed" || word == "committed-or-latest"
    }

    /// Parses the `:from` option, and throws if it requires a consumer group but none is specified.
    init(_ call: ConnectorSettings, group: String?) throws(ConnectorError) {
        switch call.options["from"] {
        case .string("latest"):
            self = .latest
        case .string("committed"), .string("committed-or-latest"):
            guard group != nil else { throw call.error(":from 'committed requires a consumer group; set :group") }
            self = call.text("from") == "committed" ? .committed : .committedOrLatest
        case let other:
            self = Self.milliseconds(of: other).map(Self.time) ?? .earliest
        }
    }
}
