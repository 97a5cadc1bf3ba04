internal import Columns
internal import QueryEngine

/// The encoded keys and key hashes of a batch, used to look up state and to route rows.
///
/// Equal keys have equal encodings, and NULL equals NULL. One instance is reused for all batches.
struct StreamKeys {
    /// The positions of the key's columns in a batch.
    let positions: [Int]

    /// The codec that decodes ``exact(_:)``.
    let codec: RowCodec
    private var rows = ByteRows()
    private(set) var hashes = RowHashes(of: [], count: 0)

    /// Creates an instance for the key columns at `positions` in batches with the given column types.
    init(_ positions: [Int], of types: [SQLType]) {
        self.positions = positions
        self.codec = RowCodec(positions.map { types[$0] })
    }

    /// Returns the hashes of key columns, without encoding them.
    static func hashes(of keys: ColumnBatch, types: [SQLType]) -> RowHashes {
        RowHashes(of: zip(keys.columns, types).map { $0.asKey(of: $1) }, count: keys.count)
    }

    var count: Int { self.rows.count }

    /// Encodes the keys of a batch, replacing the previous ones.
    mutating func load(_ batch: ColumnBatch) {
        let keys = batch.selecting(columns: self.positions)
        self.rows.removeAll()
        self.codec.append(keys, to: &self.rows)
        self.hashes = Self.hashes(of: keys, types: self.codec.types)
    }

    /// A row's encoded key, which can be decoded with `RowCodec(types, keepsForms: false)`.
    @inline(__always) subscript(row: Int) -> Bytes { self.rows[row].dropLast(self.codec.formBytes) }

    /// Returns a row's encoded key, including the suffix that distinguishes equal values such as `-0.0` and `0.0`.
    @inline(__always) func exact(_ row: Int) -> Bytes { self.rows[row] }

    @inline(__always) func hash(_ row: Int) -> UInt64 { self.hashes.values[row] }
}
