internal import Columns
internal import ConnectorKit
internal import Engine
internal import Locks
internal import TableKit

/// A locator for the first record in each CSV split, which handles line breaks inside quoted fields.
///
/// After a line break, the scanner is either at the start of a record or inside quotes. If both assumptions lead to the
/// same record, a short scan before the split gives the exact result. Otherwise the file is scanned for quotes from the
/// last known record.
///
/// Isolation: any thread. A lock is held during a long scan, because the other readers need its result too.
final class CSVSplitStarts: Sendable {
    /// The number of bytes scanned before a split to determine whether it starts inside a quoted field.
    private static let lookBackBytes: Int64 = 32 << 10

    private let input: TableInput

    /// The known record start offsets in each file.
    private let known = Mutex<[String: [Int64]]>([:])

    init(_ input: TableInput) { self.input = input }

    /// Records an offset that a reader has found to be the start of a record.
    func note(_ start: Int64, in resource: String) { self.known.withLock { $0[resource, default: []].append(start) } }

    /// Returns the position of the first record that starts at or after `edge`, or `Int64.max` if there is none.
    ///
    /// If `mayGuess` is set and the short scan is inconclusive, the scan is assumed to have started outside quotes.
    func first(atOrAfter edge: Int64, in file: CSVFile, mayGuess: Bool) throws(QueryError) -> Int64 {
        let first = Int64(file.firstRecord)
        guard edge > first else { return first }
        do throws(ConnectorError) {
            if edge - Self.lookBackBytes > first, let start = try self.converge(at: edge, file, mayGuess) {
                return start
            }
            return try self.known.withLock { known throws(ConnectorError) in
                let before = known[file.resource]?.filter { $0 <= edge }.max() ?? first
                let start = before == edge ? edge : try self.scan(from: before, to: edge, file)
                known[file.resource, default: []].append(start)
                return start
            }
        } catch {
            throw QueryError(error)
        }
    }

    private func converge(at edge: Int64, _ file: CSVFile, _ mayGuess: Bool) throws(ConnectorError) -> Int64? {
        let syntax = file.layout.syntax
        let block = SourceBlock(capacity: 2 * Int(Self.lookBackBytes))
        let reader = try self.input.makeReader(of: file.resource, from: edge - Self.lookBackBytes)
        defer { reader.close() }
        guard try reader.poll(into: block) == .block else { return nil }
        let text = unsafe Columns.Bytes(block.base, count: block.count)
        let searched = min(text.count, Int(Self.lookBackBytes) - 1)
        guard let newline = (0..<searched).first(where: { text[$0] == syntax.lineEnd }) else { return nil }
        let (rest, position) = (text[newline + 1..<text.count].engineBytes, block.position + Int64(newline) + 1)
        var (outside, inside) = (CSVRecordStarts(syntax), CSVRecordStarts(syntax))
        let start = outside.scan(rest, at: position, edge: edge)
        guard syntax.hasQuotes else { return start }
        let quote = unsafe Columns.Bytes(("\"" as StaticString).utf8Start, count: 1)
        _ = inside.scan(quote.engineBytes, at: position - 1, edge: edge)
        let other = inside.scan(rest, at: position, edge: edge)
        return withExtendedLifetime(block) { other == start || mayGuess && other == nil ? start : nil }
    }

    private func scan(from start: Int64, to edge: Int64, _ file: CSVFile) throws(ConnectorError) -> Int64 {
        let block = SourceBlock(capacity: 256 << 10)
        // The read-ahead of a new reader grows over several requests, for which all other readers would wait.
        let fetched = self.input.prefetch(start..<edge, of: file.resource)
        defer { withExtendedLifetime(fetched) {} }
        let reader = try self.input.makeReader(of: file.resource, from: start)
        defer { reader.close() }
        var starts = CSVRecordStarts(file.layout.syntax)
        while try reader.poll(into: block) == .block {
            if let found = starts.scan(block, edge: edge) { return found }
        }
        return .max
    }
}
