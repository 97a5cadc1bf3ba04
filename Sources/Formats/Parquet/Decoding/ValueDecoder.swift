internal import Columns
internal import Compression

/// Scratch memory shared by all columns of a reader.
final class Workspace {
    let decompressor = BlockDecompressor()
    var compressed: Buffer?
    let levels = Buffer(byteCount: ColumnBatch.rowLimit * 4)
    let indexes = Buffer(byteCount: ColumnBatch.rowLimit * 4)
    let picks = Buffer(byteCount: (ColumnBatch.rowLimit + 1) * 4)
    let numbers = Buffer(byteCount: ColumnBatch.rowLimit * 8)
    let suffixLengths = Buffer(byteCount: ColumnBatch.rowLimit * 8)
    let views = Buffer(byteCount: ColumnBatch.rowLimit * 16)
}

/// The encoded values of one page, with the context that their decoder needs to convert them.
struct EncodedValues {
    let leaf: Leaf
    let bytes: Bytes

    /// The buffer that contains `bytes`.
    let page: Buffer
    let workspace: Workspace

    static var truncated: QueryError { .damaged("a page has fewer values than its header states") }

    /// Returns the memory in which to write text views for the decoded byte strings.
    ///
    /// This is the column's own memory if the strings need no conversion.
    func views(for column: Column, at offset: Int) -> Cells<TextView> {
        self.leaf.keepsBytes ? column.texts.dropping(offset) : self.workspace.views.cells()
    }

    /// Converts the text views that were written to ``views(for:at:)`` to the column's type.
    ///
    /// The views point into `owner`. `areValid` is a quick test that can prove that all of them are UTF-8.
    func finishViews(
        _ count: Int,
        areValid: @autoclosure () -> Bool,
        owner: Buffer,
        into column: inout Column,
        at offset: Int
    ) throws(QueryError) {
        let isUTF8 = self.leaf.keepsBytes && self.leaf.type != .bytea && areValid()
        let views = self.views(for: column, at: offset)
        try self.leaf.convert(views: views, count: count, isUTF8: isUTF8, into: &column, at: offset)
        if self.leaf.keepsBytes, column.owners.last !== owner { column.owners.append(owner) }
    }

    /// Converts the fixed-width values in `source`, or only the selected ones, to the column's type.
    ///
    /// `owner` is the buffer that contains `source`.
    func finishFixed(
        _ source: Bytes,
        _ picks: Picks?,
        owner: Buffer,
        into column: inout Column,
        at offset: Int
    ) throws(QueryError) {
        let width = self.leaf.width
        guard self.leaf.isNumber else {
            let (views, count) = (self.views(for: column, at: offset), picks?.count ?? source.count / width)
            for index in 0..<count {
                views[index] = TextView(padded: source.slice(at: (picks?[index] ?? index) &* width, count: width))
            }
            return try self.finishViews(count, areValid: source.isASCII, owner: owner, into: &column, at: offset)
        }
        guard let picks else { return try self.leaf.convert(numbers: source, into: column, at: offset) }
        let numbers = self.workspace.numbers
        if width == 4 {
            let to = numbers.cells(UInt32.self)
            for index in 0..<picks.count { to[index] = source.load(UInt32.self, at: picks[index] &* 4) }
        } else {
            let to = numbers.cells(UInt64.self)
            for index in 0..<picks.count { to[index] = source.word(at: picks[index] &* 8) }
        }
        try self.leaf.convert(numbers: numbers.prefix(picks.count * width), into: column, at: offset)
    }

    /// Returns the decoder for a non-dictionary encoding.
    func decoder(for encoding: Encoding) throws(QueryError) -> any ValueDecoder {
        switch (encoding, self.leaf.physicalType) {
        case (.plain, .boolean): return BooleanDecoder(self, HybridDecoder(packed: self.bytes, width: 1))
        case (.rle, .boolean):
            guard self.bytes.count >= 4 else { throw Self.truncated }
            return BooleanDecoder(self, HybridDecoder(self.bytes.dropping(4), width: 1))
        case (.plain, .byteArray): return PlainStringDecoder(self)
        case (.plain, _): return PlainFixedDecoder(self)
        case (.deltaBinaryPacked, .int32), (.deltaBinaryPacked, .int64): return try DeltaIntegerDecoder(self)
        case (.deltaLengthByteArray, .byteArray): return try DeltaStringDecoder(self, hasPrefixes: false)
        case (.deltaByteArray, .byteArray), (.deltaByteArray, .fixedLengthByteArray):
            return try DeltaStringDecoder(self, hasPrefixes: true)
        case (.byteStreamSplit, _) where self.leaf.width > 0: return try ByteStreamSplitDecoder(self)
        default:
            throw .damaged("a page has the encoding \(encoding.rawValue), which is not valid for the column's type")
        }
    }
}

/// A decoder for the values of one page, which do not include NULLs.
protocol ValueDecoder: AnyObject {
    func skip(_ count: Int) throws(QueryError)

    /// Consumes `count` values, at most ``ColumnBatch/rowLimit``, and writes them to a column starting at `offset`.
    ///
    /// If `picks` is given, only the selected values are written.
    func read(_ count: Int, _ picks: Picks?, into column: inout Column, at offset: Int) throws(QueryError)
}
