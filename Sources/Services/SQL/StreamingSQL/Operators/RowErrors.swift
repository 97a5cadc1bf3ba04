internal import Columns
internal import Locks
internal import StreamOperators
internal import WireFormat

/// The rows on which the expressions of a materialized view fail, and that have not been retracted.
///
/// Each stage adds its changes before it passes on a barrier, and the last stage stores the sum.
final class RowErrors: Sendable {
    private typealias Entry = (weight: Int64, message: String)

    /// The errors of one stage by the hashes of their rows, with the key nil for the rows that are only counted.
    private typealias Stage = [UInt64?: Entry]

    private let stages = Mutex<[String: Stage]>([:])

    /// The length at which a message is cut, because the manifest of a checkpoint contains one.
    private static let messageLengthLimit = 600

    func add(_ withheld: WithheldRows, of name: String) {
        let changes = withheld.drain()
        guard !changes.isEmpty else { return }
        self.stages.withLock { stages in
            var stage = stages.removeValue(forKey: name) ?? [:]
            for (hash, error, weight) in changes {
                let key = stage[hash] != nil || stage[nil] == nil && stage.count < WithheldRows.rowLimit ? hash : nil
                let known = stage[key] ?? (0, String(error.message.prefix(Self.messageLengthLimit)))
                stage[key] = (known.weight &+ weight, known.message)
            }
            stages[name] = stage
        }
    }

    /// Returns the stored form and a summary, or nil if there are no errors; all stages must be at the barrier.
    ///
    /// The errors are fatal unless all of them are in the stages that skip such rows.
    func freeze(skipping: Set<String>) -> (bytes: [UInt8], message: String, isFatal: Bool)? {
        let stages = self.stages.withLock { stages in
            stages = stages.compactMapValues { stage in
                // A negative weight retracts a row that an earlier run skipped, or one that was only counted.
                let kept = stage[nil] == nil ? stage.filter { $1.weight > 0 } : stage
                return kept.values.reduce(0) { $0 &+ $1.weight } > 0 ? kept : nil
            }
            return stages
        }
        let entries = stages.flatMap { name, stage in stage.map { (stage: name, hash: $0, entry: $1) } }
        let fatal = entries.filter { !skipping.contains($0.stage) }
        let shown = fatal.isEmpty ? entries : fatal
        let present = shown.filter { $0.entry.weight > 0 }
        // The retraction of any row may have been merely counted in a stage that has too many errors.
        let certain = present.filter { stages[$0.stage]?[nil] == nil }.map(\.entry.message).min()
        let example = present.map(\.entry.message).min().map {
            "more than \(WithheldRows.rowLimit) rows have had errors, so this example may already be corrected: \($0)"
        }
        guard let message = certain ?? example else { return nil }
        var writer = MessageWriter()
        writer.write(entries) { item, writer in
            writer.write(item.stage)
            writer.write(item.hash.map { [$0] } ?? []) { hash, writer in writer.write(hash) }
            writer.write(item.entry.weight)
            writer.write(item.entry.message)
        }
        let count = shown.reduce(0) { $0 &+ $1.entry.weight }
        return (writer.bytes, count > 1 ? "\(message) (\(count) rows have errors)" : message, !fatal.isEmpty)
    }

    func removeAll() { self.stages.withLock { $0 = [:] } }

    func restore(_ bytes: [UInt8]) throws(QueryError) {
        var (reader, stages) = (MessageReader(bytes), [String: Stage]())
        do {
            _ = try reader.readArray { reader throws(MessageError) in
                let name = try reader.readText()
                let hash = try reader.readArray { reader throws(MessageError) -> UInt64 in try reader.read() }.first
                let entry: Entry = (try reader.read(), try reader.readText())
                stages[name, default: [:]][hash] = entry
            }
        } catch {
            throw QueryError("damaged-state", "the stored errors of the view are damaged", cause: .permanent)
        }
        self.stages.withLock { [stages] in $0 = stages }
    }
}

/// The receiver of the rows of one stage that cannot be processed, which are skipped or withheld.
struct FailedRows {
    let withheld = WithheldRows()
    let skipped: SkippedRows?

    /// The errors of the whole view, or nil if a row that is withheld at a barrier fails the job.
    let errors: RowErrors?
    let stage: String

    /// The columns of the stage's output, which have names if they are those of the given table.
    let fields: [Field]
    let table: String?

    private static let valueBytesLimit = 60

    func add(_ row: Int, of changes: ChangeBatch, _ error: QueryError) throws(QueryError) {
        let (values, weight) = (changes.rows[row..<row + 1], changes.weights?.int64s[row] ?? 1)
        // A skipped row is reported once, although it fails again when it is retracted.
        if weight > 0 { try self.skipped?.add(values, error) }
        guard self.skipped == nil || self.errors != nil else { return }
        let known = zip(self.fields, values.columns).filter { $0.name.isEmpty || !$1.isNull(0) }
        let cells = try known.map { field, column throws(QueryError) in
            var text = "NULL"
            if case .bytes(let json) = try TextConversion.json(column, field.type)[0], !column.isNull(0) {
                text = String(decoding: json.prefix(Self.valueBytesLimit), as: UTF8.self)
            }
            return field.name.isEmpty ? text : "\(field.name) = \(text)"
        }
        var error = error
        error.message +=
            ", in the row (\(cells.joined(separator: ", "))) of " + (self.table.map { "'\($0)'" } ?? self.stage)
        try self.withheld.add(values, weight: weight, error)
    }

    /// Passes on the rows that are still withheld at a barrier.
    func settle() throws(QueryError) {
        if let errors { errors.add(self.withheld, of: self.stage) } else { try self.withheld.check() }
    }
}
