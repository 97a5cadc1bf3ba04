package import JobsCore

/// The values that a manifest stores in tables whose unknown names earlier releases ignore.
extension CheckpointManifest {
    private static let warningsRow = "warnings"
    private static let checkRow = "checked"

    /// The number of a sink's partitions whose ends are stored.
    private static let endLimit: Int = 256

    /// The entry of ``stageWatermarks`` that records that ``splits`` omits objects which were read and then removed.
    package static let forgottenEntry = "(forgotten)"

    package var hasForgottenSplits: Bool { self.stageWatermarks[Self.forgottenEntry] != nil }

    /// What the checkpoint of a materialized view records about its input.
    package var viewInput: ViewInput {
        get { ViewInput(entries: self.stageWatermarks) }
        set {
            for name in self.viewInput.entries.keys { self.stageWatermarks[name] = nil }
            self.stageWatermarks.merge(newValue.entries) { $1 }
        }
    }

    /// The permanent warnings of the stream, which must be set after ``counts``.
    package var warnings: [HealthWarning] {
        get {
            (self.counts?[Self.warningsRow] ?? [:]).sorted { $0.value < $1.value }.compactMap {
                HealthWarning(parsing: $0.key)
            }
        }
        set {
            let row = Dictionary(newValue.enumerated().map { ($1.line, UInt64($0)) }) { $1 }
            self.counts?[Self.warningsRow] = row.isEmpty ? nil : row
        }
    }

    /// The hash of the program that the mismatches in ``warnings`` concern, and whether it has seen all of its fields.
    ///
    /// It must be set after ``counts``.
    package var recordCheck: (program: UInt64, hasSeenFields: Bool)? {
        get { self.counts?[Self.checkRow].flatMap { row in row["program"].map { ($0, row["fields"] == 1) } } }
        set {
            self.counts?[Self.checkRow] = newValue.map { ["program": $0.program, "fields": $0.hasSeenFields ? 1 : 0] }
        }
    }

    /// The positions that the partitions of a destination had reached, which must be set after ``counts``.
    package subscript(endsOf destination: String) -> [Int64] {
        get {
            let row: [String: UInt64] = self.counts?["ends of \(destination)"] ?? [:]
            return (0..<row.count).map { Int64(clamping: row[String($0)] ?? 0) }
        }
        set {
            let ends = newValue.prefix(Self.endLimit).enumerated().map { (String($0), UInt64(clamping: $1)) }
            self.counts?["ends of \(destination)"] = ends.isEmpty ? nil : Dictionary(uniqueKeysWithValues: ends)
        }
    }

    /// The number of records that the stream has dropped as late in all of its runs.
    package var lateRecords: Int64 {
        Int64(clamping: (self.counts ?? [:]).values.reduce(0 as UInt64) { $0 &+ ($1["late"] ?? 0) })
    }
}
