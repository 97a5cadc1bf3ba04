internal import Columns

/// A writer for Thrift's compact protocol.
///
/// Fields must be written in ascending order of ID.
struct ThriftWriter {
    private(set) var output = ByteSink()
    private var lastField = 0

    private mutating func header(_ field: Int, _ type: ThriftType) {
        precondition(
            (1...15).contains(field - self.lastField),
            "field IDs must ascend in steps that fit the short header form"
        )
        self.output.append(UInt8(field - self.lastField) << 4 | type.rawValue)
        self.lastField = field
    }

    /// Writes an integer as an element of a list.
    mutating func integer(_ value: Int) {
        self.output.appendVarint(UInt64(truncatingIfNeeded: value << 1 ^ value >> 63))
    }

    /// Writes a binary value as an element of a list.
    mutating func binary(_ value: [UInt8]) {
        self.output.appendVarint(UInt64(value.count))
        self.output.append(value)
    }

    /// Writes a structure as an element of a list or as the outermost value.
    mutating func structure(_ fields: (inout ThriftWriter) -> Void) {
        let outer = self.lastField
        self.lastField = 0
        fields(&self)
        self.output.append(0)
        self.lastField = outer
    }

    /// Appends values that another writer has encoded.
    mutating func append(_ other: ThriftWriter) { self.output.append(other.output.bytes) }

    mutating func boolean(_ field: Int, _ value: Bool) { self.header(field, value ? .true : .false) }

    mutating func byte(_ field: Int, _ value: UInt8) {
        self.header(field, .byte)
        self.output.append(value)
    }

    mutating func int32(_ field: Int, _ value: Int) {
        self.header(field, .int32)
        self.integer(value)
    }

    mutating func int64(_ field: Int, _ value: Int) {
        self.header(field, .int64)
        self.integer(value)
    }

    mutating func binary(_ field: Int, _ value: [UInt8]) {
        self.header(field, .binary)
        self.binary(value)
    }

    mutating func structure(_ field: Int, _ fields: (inout ThriftWriter) -> Void = { _ in }) {
        self.header(field, .structure)
        self.structure(fields)
    }

    /// Starts a list, whose elements the caller writes next.
    mutating func list(_ field: Int, of type: ThriftType, count: Int) {
        self.header(field, .list)
        self.output.append(UInt8(min(count, 15)) << 4 | type.rawValue)
        if count >= 15 { self.output.appendVarint(UInt64(count)) }
    }
}
