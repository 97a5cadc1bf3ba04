package import Columns
internal import FluentSyntax
internal import Units
internal import ViewSnapshots

/// The settings of a job that maintains a materialized view, which the first line of its script records.
package struct ViewJob: Hashable, Sendable {
    /// The rules that a script opts into, so that the views of earlier releases keep their plans.
    package struct Rules: OptionSet, Hashable, Sendable {
        package let rawValue: Int64

        /// Other materialized views are read as streams.
        package static let followsViews = Rules(rawValue: 2)

        /// Comparisons with the current time are updated as it passes.
        package static let followsClock = Rules(rawValue: 4)

        /// The tables of a database are read from the capture that the script names.
        package static let readsCapture = Rules(rawValue: 8)

        /// The script is that of a capture, which stores the rows of each of its queries.
        package static let isCapture = Rules(rawValue: 16)

        /// Dead letters are written to a folder of this job, so that other views and rebuilds can use the same table.
        package static let ownsDeadLetters = Rules(rawValue: 32)

        /// State identifies the bounded tables of other systems by their names, so that their addresses can change.
        package static let namesLookups = Rules(rawValue: 64)

        /// Comparisons with the current time are also updated in differences, and outside the terms of a filter.
        package static let flagsTimes = Rules(rawValue: 128)

        /// The inputs have a common ancestor, and are read at their newest common version.
        package static let sharesVersions = Rules(rawValue: 256)

        package init(rawValue: Int64) { self.rawValue = rawValue }
    }

    /// The start of a script without rules, and of one with rules, which earlier releases do not accept as a view.
    private static let markers = ["-- weir:view 1 ", "-- weir:view 2 "]
    private static let lineLimit = 32 << 10
    private static let nameLimit = 256
    private static let freshnessRange: ClosedRange<Int64> = 100...86_400_000
    private static let retentionRange: ClosedRange<Int64> = 1...(1 << 48)
    private static let sizeRange = 1...ViewSnapshot.byteLimit

    package var name: String

    /// Whether the query runs as a batch job even if it reads an unbounded table.
    package var isBatch = false
    package var rules: Rules = []

    /// The checkpoint interval in milliseconds.
    package var freshness: Int64 = 500
    package var maxBytes = ViewSnapshot.byteLimit

    /// The distance from the watermark in milliseconds at which rows are removed.
    package var retain: Int64?

    /// The positions of the sort columns, or an empty list for the query's key.
    package var orderBy: [Int] = []

    /// The number of each query of a capture whose tables take their own snapshots, in the place of ``orderBy``.
    package var tableNumbers: [Int] = []

    package init(name: String) { self.name = name }

    /// Reads the settings from a script, or returns nil if it is not that of a view.
    package init?(script: [UInt8]) {
        guard let marker = Self.markers.first(where: { script.starts(with: $0.utf8) }) else { return nil }
        let line = script.prefix(Self.lineLimit).dropFirst(marker.utf8.count).prefix { $0 != UInt8(ascii: "\n") }
        let fields = line.split(separator: UInt8(ascii: " "), maxSplits: 1, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        let numbers = fields[0].split(separator: ",").map { Int64($0) ?? -1 }
        guard fields.count == 2, numbers.count >= 4, numbers.allSatisfy({ $0 >= 0 }) else { return nil }
        (self.name, self.isBatch, self.rules) = (fields[1], numbers[0] & 1 == 1, Rules(rawValue: numbers[0] & ~1))
        self.freshness = min(max(numbers[1], Self.freshnessRange.lowerBound), Self.freshnessRange.upperBound)
        self.maxBytes = min(numbers[2], Self.sizeRange.upperBound)
        self.retain = numbers[3] == 0 ? nil : min(numbers[3], Self.retentionRange.upperBound)
        let rest: [Int] = numbers[4...].map { Int($0) }
        if self.rules.contains(.isCapture) { self.tableNumbers = rest } else { self.orderBy = rest }
    }

    /// The text with which the script starts.
    package var header: String {
        let numbers: [Int64] = [
            (self.isBatch ? 1 : 0) | self.rules.rawValue, self.freshness, self.maxBytes, self.retain ?? 0,
        ]
        let fields = numbers.map { String($0) } + (self.orderBy + self.tableNumbers).map { String($0) }
        // A line break in the name would end the comment.
        let name = String(
            decoding: self.name.utf8.prefix(Self.nameLimit).map { max($0, UInt8(ascii: " ")) },
            as: UTF8.self
        )
        return "\(Self.markers[self.rules.isEmpty ? 0 : 1])\(fields.joined(separator: ",")) \(name)\n"
            + (self.isBatch ? "SET mode = 'batch';\n" : "")
    }

    /// Sets an option of a view with the given columns, or returns false if the option does not concern its job.
    package mutating func set(_ option: String, to value: String, columns: [String]) throws(QueryError) -> Bool {
        func invalid(_ help: String) -> QueryError {
            QueryError("option-value", "'\(value)' is not a valid value of \(option)", help: help)
        }
        func checked(_ number: Int64?, _ range: ClosedRange<Int64>, _ help: String) throws(QueryError) -> Int64 {
            guard let number, range.contains(number) else { throw invalid(help) }
            return number
        }
        let duration = DurationText.milliseconds(value)
        switch option {
        case "freshness":
            self.freshness = try checked(duration, Self.freshnessRange, "write a duration from '100 ms' to '1 day'")
        case "retain": self.retain = try checked(duration, Self.retentionRange, "write a duration, such as '7 days'")
        case "max_size":
            self.maxBytes = try checked(MemorySize.bytes(of: value), Self.sizeRange, "write a size of at most '1 TiB'")
        case "order_by":
            let positions = value.split(separator: ",", omittingEmptySubsequences: false).map { part in
                let name = part.split { $0.isWhitespace || $0 == "\"" }.joined(separator: " ")
                return columns.firstIndex(of: name) ?? columns.firstIndex { $0.lowercased() == name.lowercased() }
            }
            guard !positions.contains(nil), Set(positions).count == positions.count else {
                throw invalid(
                    "list different columns of the view, without ASC or DESC: \(columns.joined(separator: ", "))"
                )
            }
            self.orderBy = positions.compactMap(\.self)
        default: return false
        }
        return true
    }

    /// The error with which the job fails if the view exceeds `max_size`.
    package var sizeError: QueryError {
        QueryError(
            "limit-exceeded",
            "the materialized view \(self.name) is larger than its max_size of \(MemorySize.text(of: self.maxBytes))",
            help: "raise it with ALTER MATERIALIZED VIEW … SET (max_size = '…'), or select fewer rows or columns"
        )
    }

    /// The error for `retain` in a view whose rows cannot expire.
    package static let retentionError = QueryError(
        "unsupported",
        "the option retain needs a streaming view that only appends rows and has an event-time column",
        help: "select the column of a WATERMARK or window_end, or remove the option"
    )
}
