package import Columns
internal import SQLBinder

extension TextWriter {
    @inline(__always) mutating func append<Value: FixedWidthInteger & BitwiseCopyable>(bigEndian value: Value) {
        guard self.reserve(Value.bitWidth / 8) else { return }
        self.store(bigEndian: value, at: self.count)
        self.count &+= Value.bitWidth / 8
    }

    @inline(__always) func store<Value: FixedWidthInteger & BitwiseCopyable>(bigEndian value: Value, at offset: Int) {
        unsafe UnsafeMutableRawPointer(self.cells.base + offset).storeBytes(of: value.bigEndian, as: Value.self)
    }

    /// Appends a value after its length, which is -1 for NULL.
    @inline(__always) mutating func append(value: Bytes?) {
        self.append(bigEndian: Int32(truncatingIfNeeded: value?.count ?? -1))
        if let value { self.append(value) }
    }

    /// Appends text and a zero byte, and replaces other zero bytes, which would end the field early.
    mutating func append(field text: String) {
        for byte in text.utf8 { self.append(byte: byte == 0 ? UInt8(ascii: "?") : byte) }
        self.append(byte: 0)
    }

    @inline(__always) mutating func message(_ kind: Unicode.Scalar, _ body: (inout TextWriter) -> Void = { _ in }) {
        guard self.reserve(5) else { return }
        self.append(byte: UInt8(ascii: kind))
        let start = self.count
        self.count &+= 4
        body(&self)
        self.store(bigEndian: Int32(truncatingIfNeeded: self.count &- start), at: start)
    }

    /// Appends an error or a notice; `position` counts characters from 1.
    package mutating func report(_ error: QueryError, severity: String, state: String, position: Int? = nil) {
        self.message(severity == "ERROR" || severity == "FATAL" ? "E" : "N") { body in
            for field in ["S" + severity, "V" + severity, "C" + state, "M" + error.message] {
                body.append(field: field)
            }
            if !error.help.isEmpty { body.append(field: "H" + error.help) }
            // JDBC and asyncpg prepare a statement again if the error names this routine of PostgreSQL.
            if error.code == "changed-columns" { body.append(field: "RRevalidateCachedQuery") }
            if let position { body.append(field: "P\(position)") }
            body.append(byte: 0)
        }
    }

    mutating func complete(_ command: String, count: Int? = nil) {
        self.message("C") { body in
            body.append(string: command)
            if let count {
                body.append(" ")
                body.append(integer: Int64(count))
            }
            body.append(byte: 0)
        }
    }

    mutating func describe(_ columns: [ResultColumn]?, formats: ValueFormats) {
        guard let columns else { return self.message("n") }
        self.message("T") { body in
            body.append(bigEndian: Int16(columns.count))
            for (index, column) in columns.enumerated() {
                body.append(field: column.name)
                // Without a table and a column number, JDBC does not query the catalog.
                body.append(bigEndian: Int32(0))
                body.append(bigEndian: Int16(0))
                body.append(bigEndian: column.announced.oid)
                body.append(bigEndian: column.announced.length)
                body.append(bigEndian: column.modifier)
                body.append(bigEndian: Int16(formats.isBinary(index) ? 1 : 0))
            }
        }
    }
}
