package import ConnectorKit
internal import CoreTypes
internal import Engine
internal import FluentSyntax

/// A lookup that finds a record's line number and text for an error message.
///
/// It rereads the input file only on demand.
package struct RecordExcerpt: Sendable {
    /// The sources that the records were read from, or an empty array if they cannot be reread.
    private let sources: [any Source]

    /// The maximum number of bytes to read in order to count lines.
    private static let byteLimit: Int64 = 64 << 30

    /// The maximum number of characters to show from a record.
    private static let textLimit = 120

    /// Creates a lookup for records from the given sources.
    ///
    /// The records of a topic have no line numbers, so the lookup is disabled if any source is a topic.
    package init(_ sources: [any Source]) {
        self.sources = sources.contains { $0 is any StreamSource } ? [] : sources
    }

    struct Line {
        /// The line number, starting at 1.
        let number: Int64

        /// The start of the record's text, with control characters escaped.
        let text: String

        /// Whether the record is a row of a binary file, which has no lines and no meaningful offset.
        var isRow = false
    }

    /// Returns the line on which a record starts, or nil if its file cannot be read.
    func line(of place: RecordPlace) -> Line? {
        guard !place.isGroup else { return nil }
        for source in self.sources {
            if let line = try? self.line(of: place, in: source) { return line }
        }
        return nil
    }

    private func line(of place: RecordPlace, in source: any Source) throws(ConnectorError) -> Line? {
        if source.capabilities.decodesRecords {
            let record = try source.capabilities.findRecord?(place.offset, place.resource)
            return record.map { Line(number: $0.row, text: Self.shown($0.text), isRow: true) }
        }
        guard place.offset <= Self.byteLimit else { return nil }
        let split = Split(id: SplitID(rawValue: 0), resource: place.resource, start: 0, end: nil, weightBytes: 0)
        let reader = try source.makeReader(for: split, framing: .stream)
        defer { reader.close() }
        let block = SourceBlock(capacity: 256 << 10)
        block.keepsHoles = true
        var newlines: Int64 = 0
        var carriageReturns: Int64 = 0
        var record: [UInt8] = []
        // A UTF-8 character takes up to four bytes.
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
        // Some legacy files use a bare carriage return as the line terminator.
        return Line(number: 1 + (newlines > 0 ? newlines : carriageReturns), text: Self.shown(record))
    }

    /// Returns the text with terminal control characters escaped, truncated to a readable length.
    static func shown(_ bytes: [UInt8]) -> String {
        var text = ""
        var count = 0
        for scalar in String(decoding: bytes, as: UTF8.self).unicodeScalars {
            guard count < self.textLimit else { return text + "…" }
            count += 1
            switch scalar {
            case "\t": text += "\\t"
            case "\r": text += "\\r"
            default: text += String(scalar).escapingControls()
            }
        }
        return text.hasSuffix("\\r") ? String(text.dropLast(2)) : text
    }
}
