internal import WireFormat

/// The copy of a record, which is decoded on another thread than that of its subtask.
package struct TappedRecord: Sendable {
    package enum Form: Sendable {
        /// JSON, or else text, with or without the end of its line.
        case json
        case text
        /// A value in the encoding of ``ValueCodec``.
        case encoded
    }

    /// The size above which a record is replaced by a remark.
    package static let byteLimit: Int = 64 << 10
    private static let arenaBytes: Int = 16 << 20

    private let form: Form
    let bytes: [UInt8]

    package static let tombstone = TappedRecord(.json, Array("null".utf8))

    package init(_ form: Form, _ bytes: [UInt8]) {
        self = bytes.count > Self.byteLimit ? Self(oversized: bytes.count) : Self(form: form, bytes: bytes)
    }

    package init(_ form: Form, _ bytes: Bytes) {
        self = bytes.count > Self.byteLimit ? Self(oversized: bytes.count) : Self(form: form, bytes: bytes.array)
    }

    package init(oversized count: Int) {
        self.init(form: .text, bytes: Array("(a record of \(count) bytes, which is too large to show)".utf8))
    }

    private init(form: Form, bytes: [UInt8]) { (self.form, self.bytes) = (form, bytes) }

    /// Returns each record as JSON, together with whether each of the filters accepts it.
    package static func examine(_ records: [TappedRecord], with filters: [RecordFilter]) -> [(json: String, [Bool])] {
        var arena = Arena(limitBytes: Self.arenaBytes)
        var input = ByteBuffer()
        var output = ByteBuffer()
        var quoted = ByteBuffer()
        let hasConditions: Bool = filters.contains(where: \.hasConditions)
        return records.map { record in
            arena.reset()
            input.removeAll()
            output.removeAll()
            let isLine: Bool = record.form == .json && record.bytes.last == UInt8(ascii: "\n")
            for byte in record.bytes.dropLast(isLine ? 1 : 0) { input.append(byte) }
            let decoded: Value? =
                switch record.form {
                case .json: try? JSONReader.read(input.bytes, in: &arena)
                case .encoded: try? ValueCodec.decode(input.bytes, in: &arena, text: .borrowed)
                case .text: nil
                }
            let value: Value = decoded ?? Value(.string, text: input.bytes)
            var spelt: Value = value
            var json = ValueJSON()
            if record.form == .json, decoded != nil {
                Self.append(withoutSpaces: record.bytes, quotingNumbers: false, to: &output)
                if hasConditions {
                    quoted.removeAll()
                    Self.append(withoutSpaces: record.bytes, quotingNumbers: true, to: &quoted)
                    spelt = (try? JSONReader.read(quoted.bytes, in: &arena)) ?? value
                }
            } else if (try? json.append(value, to: &output)) == nil {
                output.removeAll()
                output.append(json: "(a record that JSON cannot express)")
            }
            let text: String = output.bytes.string
            let searched: String = value.isText ? value.text.string : text
            return (text, filters.map { $0.accepts(value, spelt: spelt, text: searched) })
        }
    }

    /// Copies valid JSON into one line, because a decoded number may have lost digits.
    private static func append(withoutSpaces json: [UInt8], quotingNumbers: Bool, to output: inout ByteBuffer) {
        var (isInString, isEscaped, isInNumber): (Bool, Bool, Bool) = (false, false, false)
        for byte in json where isInString || byte > UInt8(ascii: " ") {
            if quotingNumbers, !isInString,
                (isInNumber ? "-+.eE0123456789" : "-0123456789").utf8.contains(byte) != isInNumber
            {
                isInNumber.toggle()
                output.append(UInt8(ascii: "\""))
            }
            output.append(byte)
            if byte == UInt8(ascii: "\""), !isEscaped { isInString.toggle() }
            isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
        }
        if isInNumber { output.append(UInt8(ascii: "\"")) }
    }
}
