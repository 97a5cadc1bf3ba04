internal import ConnectorKit
package import JobPlan

/// A converter of JSON lines for partitioned text output, whose files omit the fields that name their folders.
///
/// Isolation: one thread.
package final class FolderRecords {
    private static let recordBytesLimit = 1 << 30

    private let names: [[UInt8]]
    private var formatter: PairFormatter
    private var arena = Arena(limitBytes: FolderRecords.recordBytesLimit)
    private var text = ByteBuffer()

    /// Creates a converter for one file, which shares the order of its columns with others through `warnings`.
    package init(names: [String], format: RecordFormat, warnings: DataWarnings) {
        self.names = names.map { Array($0.utf8) }
        self.formatter = PairFormatter(format: format, warnings: warnings)
    }

    /// Calls `body` with the number and the text of each partition field, which is nil for nil or a missing field.
    package func visitFolders(of line: Bytes, _ body: (Int, Bytes?) -> Void) throws(EngineError) {
        let record = try self.parse(line)
        for (index, name) in self.names.enumerated() {
            let nested = Self.pair(record).flatMap { $0.value.field(named: name) ?? $0.key.field(named: name) }
            guard let value = record.field(named: name) ?? nested, !value.has(.nil) else {
                body(index, nil)
                continue
            }
            self.text.removeAll()
            var writer = ValueText()
            do { try writer.append(value, to: &self.text) } catch { throw self.formatter.failure(error, "a folder") }
            body(index, self.text.bytes)
        }
    }

    /// Returns the text of a line without its partition fields, which is valid until the next call.
    package func content(of line: Bytes) throws(EngineError) -> Bytes {
        let parsed = try self.parse(line)
        var record = try self.stored(parsed)
        if Self.pair(parsed) != nil {
            let members = record.pairs
            for index in 0..<record.count { members[2 * index + 1] = try self.stored(members[2 * index + 1]) }
            if record.count == 1, members[1].has(.map) { record = members[1] }
        }
        self.formatter.removeAll()
        do throws(ValueWalkError) {
            if let pair = Self.pair(record), Self.pair(parsed) != nil {
                try self.formatter.append(key: pair.key, value: pair.value)
            } else {
                try self.formatter.append(record: record)
            }
        } catch {
            throw self.formatter.failure(error, "a record")
        }
        return self.formatter.buffer.bytes
    }

    private func parse(_ line: Bytes) throws(EngineError) -> Value {
        self.arena.reset()
        if let record = try? JSONReader.read(line, in: &self.arena), record.has(.map) { return record }
        let message = "cannot write a record to a partition folder: it is not a map; write a map for each record"
        throw .connector(ConnectorError(.user, retry: .never, message))
    }

    private static func pair(_ record: Value) -> (key: Value, value: Value)? {
        guard record.has(.map), record.count == 2, record.pairs[0].text.equals(Self.pairNames[0]),
            record.pairs[2].text.equals(Self.pairNames[1])
        else { return nil }
        return (record.pairs[1], record.pairs[3])
    }

    private static let pairNames = [Array("key".utf8), Array("value".utf8)]

    /// Returns a map without the partition fields, and any other value unchanged.
    private func stored(_ value: Value) throws(EngineError) -> Value {
        guard value.has(.map) else { return value }
        guard let kept = self.arena.makeElements(2 * value.count) else { throw .corrupt("a record is too large") }
        var count = 0
        for index in 0..<value.count where !self.names.contains(where: { value.pairs[2 * index].text.equals($0) }) {
            (kept[count], kept[count + 1]) = (value.pairs[2 * index], value.pairs[2 * index + 1])
            count += 2
        }
        return Value(.map, of: kept.slice(0, count))
    }
}
