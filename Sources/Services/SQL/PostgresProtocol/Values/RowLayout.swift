internal import Columns

/// The options of `COPY … TO STDOUT`.
struct CopyOptions {
    enum Format: String { case text, csv, binary }

    var format = Format.text
    var hasHeader = false
    var delimiter = UInt8(ascii: "\t")
    var null = Buffer(copying: Array("\\N".utf8))
    var quote = UInt8(ascii: "\"")
    var escape = UInt8(ascii: "\"")

    /// The names of the columns that are always quoted, or `*`.
    var quoted: [String] = []
}

/// The arrangement of encoded values into one message for each row.
struct RowLayout {
    private let copy: CopyOptions?

    /// For each column of CSV, whether it is always quoted.
    var isQuoted: [Bool] = []

    /// Whether the header of a binary `COPY` is still due, which clients expect in the message of the first row.
    private var needsSignature: Bool

    /// Creates the layout of `COPY`, or of ordinary results if there are no options.
    init(_ copy: CopyOptions? = nil) { (self.copy, self.needsSignature) = (copy, copy?.format == .binary) }

    /// Appends and removes rows until the output should be sent.
    mutating func append(_ rows: inout Range<Int>, of columns: [EncodedCells], to output: inout TextWriter) {
        guard let copy = self.copy, copy.format != .binary else {
            let kind: Unicode.Scalar = self.copy == nil ? "D" : "d"
            while output.count < ProtocolLimits.outputBytes, let row = rows.popFirst() {
                output.message(kind) { body in
                    if self.needsSignature { self.appendSignature(to: &body) }
                    body.append(bigEndian: Int16(truncatingIfNeeded: columns.count))
                    for column in columns { body.append(value: column[row]) }
                }
            }
            return
        }
        while output.count < ProtocolLimits.outputBytes, let row = rows.popFirst() {
            output.message("d") { line in
                for index in 0..<columns.count {
                    if index > 0 { line.append(byte: copy.delimiter) }
                    switch columns[index][row] {
                    case nil: line.append(copy.null.bytes)
                    case let value? where copy.format == .text: line.append(value, escaping: copy.delimiter)
                    case let value?:
                        // An unquoted line of this form ends the data.
                        let isMarker = columns.count == 1 && value.equals(Bytes("\\."))
                        line.append(value, copy, isQuoted: isMarker || (!self.isQuoted.isEmpty && self.isQuoted[index]))
                    }
                }
                line.append(byte: 10)
            }
        }
    }

    mutating func finishCopy(to output: inout TextWriter) {
        if self.copy?.format == .binary {
            output.message("d") { body in
                if self.needsSignature { self.appendSignature(to: &body) }
                body.append(bigEndian: Int16(-1))
            }
        }
        output.message("c")
    }

    private mutating func appendSignature(to output: inout TextWriter) {
        output.append("PGCOPY\n")
        output.append(bigEndian: 0xFF0D_0A00 as UInt32)
        output.append(bigEndian: UInt64(0))
        self.needsSignature = false
    }
}

extension TextWriter {
    @inline(__always) fileprivate mutating func append(_ value: Bytes, escaping delimiter: UInt8) {
        var start = 0
        for index in 0..<value.count {
            let byte = value[index]
            guard byte &- 8 < 6 || byte == UInt8(ascii: "\\") || byte == delimiter else { continue }
            self.append(value[start..<index])
            self.append("\\")
            self.append(byte: byte &- 8 < 6 ? Bytes("btnvfr")[Int(byte) - 8] : byte)
            start = index &+ 1
        }
        self.append(value[start..<value.count])
    }

    @inline(__always) fileprivate mutating func append(_ value: Bytes, _ csv: CopyOptions, isQuoted: Bool) {
        let isSpecial = value.has { $0 == csv.delimiter || $0 == csv.quote || $0 == 10 || $0 == 13 }
        guard isQuoted || isSpecial || value.equals(csv.null.bytes) else { return self.append(value) }
        self.append(value, quote: csv.quote, escape: csv.escape)
    }
}
