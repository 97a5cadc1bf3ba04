internal import WireFormat

/// A CSV cell that is quoted as an example in a warning.
package struct CellExample: Hashable, Comparable, Sendable, CustomStringConvertible {
    let resource: String

    /// The byte offset of the record that contains the cell.
    let offset: Int64
    package let text: String

    /// The length to which a cell's text is truncated.
    static let byteLimit = 60

    package static func < (left: Self, right: Self) -> Bool {
        (left.resource, left.offset, left.text) < (right.resource, right.offset, right.text)
    }

    package var description: String { "'\(self.text)' (in the record at byte \(self.offset) of '\(self.resource)')" }
}

/// Type inference statistics for one column: the number of cells in each ``CellClass``, and the first example of each.
package struct ColumnEvidence: Hashable, Sendable {
    struct Entry: Hashable, Sendable {
        let cellClass: CellClass
        var count: Int64
        var first: CellExample
    }

    /// The entries, sorted by cell class so that equal statistics compare equal.
    private(set) var entries: [Entry] = []

    package init() {}

    /// Adds a cell.
    ///
    /// Cells must be added in the order of their records.
    package mutating func add(_ cell: Bytes, at offset: Int64, of resource: String) {
        let text = cell.trimmed
        guard let cellClass = CellClass(text) else { return }
        for index in self.entries.indices where self.entries[index].cellClass == cellClass {
            self.entries[index].count += 1
            return
        }
        let shown = text.slice(0, min(text.count, CellExample.byteLimit)).string
        let example = CellExample(resource: resource, offset: offset, text: shown)
        self.merge(Entry(cellClass: cellClass, count: 1, first: example))
    }

    fileprivate mutating func merge(_ entry: Entry) {
        guard let index = self.entries.firstIndex(where: { $0.cellClass == entry.cellClass }) else {
            self.entries.append(entry)
            return self.entries.sort { $0.cellClass.rank < $1.cellClass.rank }
        }
        self.entries[index].count += entry.count
        self.entries[index].first = min(self.entries[index].first, entry.first)
    }
}

/// The statistics from which the column types of a table are inferred.
///
/// Merging is commutative and associative, so the result does not depend on how the input is divided among files,
/// threads or nodes. ``TableSchema`` derives the types from these statistics.
package struct TableEvidence: Hashable, Sendable {
    /// A column name and a field separator.
    ///
    /// Files with different field separators often use different decimal separators too.
    struct Key: Hashable, Comparable, Sendable {
        let name: String
        let separator: UInt8

        static func < (left: Self, right: Self) -> Bool { (left.name, left.separator) < (right.name, right.separator) }
    }

    /// The maximum number of columns for which types are inferred.
    package static let columnLimit = 65_536

    private(set) var columns: [Key: ColumnEvidence] = [:]

    package init() {}

    /// Whether there are more columns than ``columnLimit``, in which case the statistics are incomplete.
    package var exceedsLimit: Bool { self.columns.count > Self.columnLimit }

    package mutating func add(_ column: ColumnEvidence, named name: String, separator: UInt8) {
        guard !self.exceedsLimit else { return }
        let key = Key(name: name, separator: separator)
        for entry in column.entries { self.columns[key, default: ColumnEvidence()].merge(entry) }
    }

    package mutating func merge(_ other: TableEvidence) {
        for (key, column) in other.columns { self.add(column, named: key.name, separator: key.separator) }
    }

    var sortedColumns: [(key: Key, value: ColumnEvidence)] { self.columns.sorted { $0.key < $1.key } }
}

extension TableEvidence {
    /// The largest valid count, which keeps sums of counts from overflowing.
    private static let countLimit = 1 << 46

    /// The encoding that is sent to other processes.
    package var bytes: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.sortedColumns) { column, writer in
            writer.write(column.key.name)
            writer.write(column.key.separator)
            writer.write(column.value.entries) { entry, writer in
                writer.write(entry.cellClass.form.rawValue)
                writer.write(entry.cellClass.loss.rawValue)
                writer.write(entry.count)
                writer.write(entry.first.resource)
                writer.write(entry.first.offset)
                writer.write(entry.first.text)
            }
        }
        return writer.bytes
    }

    /// Decodes ``bytes``, or returns nil if they are invalid.
    package init?(bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        do throws(MessageError) {
            let columns = try reader.readArray { reader throws(MessageError) in try Self.readColumn(from: &reader) }
            try reader.end()
            for (key, column) in columns {
                guard self.columns.updateValue(column, forKey: key) == nil else { return nil }
            }
        } catch {
            return nil
        }
    }

    private static func readColumn(from reader: inout MessageReader) throws(MessageError) -> (Key, ColumnEvidence) {
        let key = Key(name: try reader.readText(), separator: try reader.read())
        let entries = try reader.readArray { reader throws(MessageError) -> ColumnEvidence.Entry in
            guard let form = CellClass.Form(rawValue: try reader.read()),
                let loss = CellClass.Loss(rawValue: try reader.read())
            else { throw .invalid("the class of a cell", offset: reader.position) }
            return ColumnEvidence.Entry(
                cellClass: CellClass(form, loss),
                count: Int64(try reader.readCount(limit: Self.countLimit)),
                first: CellExample(
                    resource: try reader.readText(),
                    offset: try reader.read(),
                    text: try reader.readText()
                )
            )
        }
        guard Set(entries.map(\.cellClass)).count == entries.count else {
            throw .invalid("the classes of a column", offset: reader.position)
        }
        var column = ColumnEvidence()
        for entry in entries { column.merge(entry) }
        return (key, column)
    }
}

extension CellClass {
    fileprivate var rank: Int { Int(self.form.rawValue) << 8 | Int(self.loss.rawValue) }
}
