package import ConnectorKit
internal import CoreTypes
internal import Engine

/// Finds the line of a record and shows its text, by reading its file again: only once something is told of it.
package struct RecordExcerpt: Sendable {
    /// What the records were read from; empty where they can't be looked at.
    private let sources: [any Source]

    /// More than this isn't read to count lines.
    private static let byteLimit: Int64 = 64 << 30

    /// Characters of a record that are shown.
    private static let textLimit = 120

    /// Records of topics have no lines: where one of the sources is a topic, none is looked at.
    package init(_ sources: [any Source]) {
        self.sources = sources.contains { $0 is any StreamSource } ? [] : sources
    }

    struct Line {
        /// Counted from 1.
        let number: Int64

        /// Its beginning from the record on, with control characters escaped.
        let text: String
    }

    /// The line in which a record begins; nil where its file can't be read.
    func line(of place: RecordPlace) -> Line? {
        guard !place.isGroup, place.offset <= Self.byteLimit else { return nil }
        for source in self.sources {
            if let line = try? self.line(of: place, in: source) { return line }
        }
        return nil
    }

    private func line(of place: RecordPlace, in source: any Source) throws(ConnectorError) -> Line? {
        let split = Split(id: SplitID(rawValue: 0), resource: place.resource, start: 0, end: nil, weightBytes: 0)
        let reader = try source.makeReader(for: split, framing: .stream)
        defer { reader.close() }
        let block = SourceBlock(capacity: 256 << 10)
        block.keepsHoles = true
        var newlines: Int64 = 0
        var carriageReturns: Int64 = 0
        var record: [UInt8] = []
        // A character has up to four bytes.
        while record.count < 4 * Self.textLimit, try reader.poll(into: block) == .block {
            let bytes = unsafe UnsafeRawBufferPointer(start: block.base, count: block.count)
            let start = Int(min(max(place.offset - block.position, 0), Int64(block.count)))
            for index in 0..<start {
                let byte = unsafe bytes[index]
                newlines &+= byte == UInt8(ascii: "\n") ? 1 : 0
                carriageReturns &+= byte == UInt8(ascii: "\r") ? 1 : 0
            }
            guard start < block.count else { continue }
            let rest = unsafe bytes[start...].prefix(4 * Self.textLimit - record.count)
            let text = unsafe rest.prefix { $0 != UInt8(ascii: "\n") }
            unsafe record.append(contentsOf: text)
            if unsafe text.count < rest.count { break }
        }
        // Old programs end lines in a carriage return alone.
        return Line(number: 1 + (newlines > 0 ? newlines : carriageReturns), text: Self.shown(record))
    }

    /// Text without what would disturb a terminal, cut to a length that can be read.
    static func shown(_ bytes: [UInt8]) -> String {
        var text = ""
        var count = 0
        for scalar in String(decoding: bytes, as: UTF8.self).unicodeScalars {
            guard count < self.textLimit else { return text + "…" }
            count += 1
            switch scalar {
            case "\t": text += "\\t"
            case "\r": text += "\\r"
            case _ where scalar.value < 0x20 || (0x7F..<0xA0).contains(scalar.value):
                text += "\\u{\(String(scalar.value, radix: 16))}"
            default: text.unicodeScalars.append(scalar)
            }
        }
        return text.hasSuffix("\\r") ? String(text.dropLast(2)) : text
    }
}
