internal import ConnectorKit
internal import Columns
internal import Expressions
internal import StreamQuery
internal import QueryPlan
internal import SQLBinder
internal import StreamFormats
internal import TableFormats
internal import TableKit
internal import Units

/// The execution mode, which selects whether a query runs as a batch job or as a stream.
package enum QueryMode: String, CaseIterable, Sendable {
    /// A query runs as a stream if any of its sources is unbounded.
    case auto
    case batch
    /// Every query runs as a stream, even if it reads files.
    case stream
}

/// The session settings that `SET` changes for subsequent statements.
struct QuerySettings: Hashable, Sendable {
    var mode = QueryMode.auto
    /// The time in milliseconds after which unbounded state expires, or nil if it never does.
    var stateTimeToLive: Int64?
    /// The canonical name of the time zone, or nil for UTC.
    var zone: String?
    var dateOrder = DateOrder.monthFirst
    /// Whether a materialized view whose job has failed serves its last rows.
    var allowsStale = false
    /// Whether a statement may read related materialized views at different versions.
    var allowsSkew = false

    private static let modes: [String: QueryMode] = ["streaming": .stream, "automatic": .auto]

    /// The Weir equivalents of common Flink settings, as hints for error messages.
    private static let equivalents = [
        "execution.checkpointing.interval": "use the command-line options --state and --checkpoint-interval",
        "execution.savepoint.path": "use the command-line option --from",
        "parallelism.default": "use the command-line option --parallelism",
        "pipeline.name": "a job is named after its file",
        "table.exec.source.idle-timeout": "set the idle_after option on each table",
    ]

    /// Changes a setting, identified by either its Weir name or its Flink name.
    mutating func set(_ name: String, to value: String, zones: ZoneStore) throws(QueryError) {
        let text = value.lowercased()
        switch name {
        case "mode", "execution.runtime-mode":
            guard let mode = QueryMode(rawValue: text) ?? Self.modes[text] else {
                throw QueryError(
                    "option-value",
                    "'\(value)' is not a valid mode",
                    help: "use 'stream', 'batch' or 'auto'"
                )
            }
            self.mode = mode
        case "timezone", "table.local-time-zone":
            self.zone = try TimeContext(zones).zone(forSetting: value, isJava: name != "timezone")
        case DateOrder.setting: self.dateOrder = try DateOrder(style: value, current: self.dateOrder)
        case "allow_skew", "allow_stale":
            guard let flag = TableOptions.flags[text] ?? ["on": true, "off": false][text] else {
                throw QueryError(
                    "option-value",
                    "'\(value)' is not a valid value of \(name)",
                    help: "use true or false"
                )
            }
            if name == "allow_skew" { self.allowsSkew = flag } else { self.allowsStale = flag }
        case "state_ttl", "table.exec.state.ttl":
            guard let time = DurationText.milliseconds(text.contains(where: \.isLetter) ? text : text + "ms") else {
                let help =
                    "write a whole number and a unit, such as '30 min' or '1 h', or '0' to keep state indefinitely"
                throw QueryError("option-value", "'\(value)' is not a valid duration", help: help)
            }
            self.stateTimeToLive = time == 0 ? nil : time
        default:
            throw QueryError(
                "unknown-option",
                "there is no setting named '\(name)'",
                help: Self.equivalents[name]
                    ?? "the settings are allow_skew, allow_stale, dialect, disabled_optimisations, mode, "
                    + "recursion_limit, search_path, state_ttl and TimeZone"
            )
        }
    }

    /// Opens a table for a batch query, a stream or both.
    ///
    /// `open` opens files for a batch query.
    func table(
        _ reference: TableReference,
        _ formats: StreamFormats,
        opening open: (TableReference) throws(QueryError) -> any Table
    ) throws(QueryError) -> any Table {
        if let fixture = try formats.changingFixture(reference, opening: open) { return fixture }
        guard try !formats.isStreamOnly(reference) else {
            let table = try formats.table(reference, opening: open)
            return table.streaming.isBounded ? table.snapshot ?? table : table
        }
        let stored = try open(reference.tableName == nil ? reference : formats.batchReference(reference))
        let batch = try formats.timedFixture(reference, stored: stored) ?? stored
        guard self.mode == .stream || (self.mode == .auto && reference.watermark != nil) else { return batch }
        // A table that cannot be read as a stream can still be joined with a stream.
        return try Self.streamTable(reference, stored: stored, formats) ?? batch
    }

    /// Returns a bounded table in the form that a stream reads, or nil if it has no such form.
    static func streamTable(
        _ reference: TableReference,
        stored: any Table,
        _ formats: StreamFormats
    ) throws(QueryError) -> StreamInputTable? {
        let table = try formats.table(reference) { _ in stored }
        // Standard input has already been read to its end.
        guard !table.isStandardInput else { return nil }
        return (try? table.makeDecoder(fields: [])) == nil ? nil : table
    }
}

extension JobDraft {
    /// Whether the job is a stream.
    var isStream: Bool {
        guard !self.members.isEmpty, self.settings.mode != .batch, !self.isPreview else { return false }
        return self.isEndless
            || (self.settings.mode == .stream && self.inputs.contains { $0.table is StreamInputTable })
    }

    /// Whether the job is a stream that reads an unbounded source.
    var isEndless: Bool {
        self.settings.mode != .batch && (self.followsViews || self.inputs.contains(where: \.isUnbounded))
    }

    /// Whether the job only shows the first rows of a topic that has no declared columns, and therefore ends.
    private var isPreview: Bool {
        guard self.settings.mode == .auto, self.members.count == 1, self.members[0].target == nil,
            !self.followsViews, self.inputs.count == 1, self.inputs[0].reference.hasInferredFields,
            (self.inputs[0].table as? StreamInputTable)?.snapshot != nil
        else { return false }
        var (plan, isLimited) = (self.members[0].query.plan, false)
        while true {
            switch plan.operation {
            case .scan: return isLimited
            case .limit(_?, _): isLimited = true
            case .project, .extend, .filter: break
            default: return false
            }
            plan = plan.inputs[0]
        }
    }
}

extension JobDraft.Input {
    fileprivate var isUnbounded: Bool { (self.table as? StreamInputTable)?.streaming.isBounded == false }
}
