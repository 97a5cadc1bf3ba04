import DataCore
import Engine
import FoundationEssentials
import WireFormat

/// The human-readable form of map entries and queue items, such as `{"key":"ann","value":{"age":30}}`.
///
/// A queue item has no key.
///
/// JSON has no keywords, symbols or sets, so they become strings and arrays.
package enum PlainEntry {
    /// Converts a snapshot line to the human-readable form.
    ///
    /// Returns nil if the line contains no entry.
    package static func line(ofSnapshot line: [UInt8]) throws(PlainEntryError) -> String? {
        let entries: [DataStore.Entry]
        do { entries = try SnapshotLines.entries(in: line) } catch { throw PlainEntryError(reason: error.detail) }
        guard let entry = entries.first else { return nil }
        let document = JSONValue([
            "key": entry.kind == .row ? ValueDocument.member(Array(entry.key.key)) : nil,
            "value": ValueDocument.member(entry.content),
            "milliseconds": entry.milliseconds.map { .count($0) },
        ])
        return document.text
    }

    /// Converts a human-readable entry to a snapshot line for a map or queue, such as `map:users`.
    package static func snapshotLine(of line: [UInt8], in space: String) throws(PlainEntryError) -> String {
        do {
            return try ValueDocument.read(line, "the line") { value, _ in try self.entry(value, in: space) }
        } catch let problem as Problem {
            throw PlainEntryError(reason: problem.detail)
        } catch {
            throw PlainEntryError(reason: "\(error)")
        }
    }

    private static func entry(_ value: Value, in space: String) throws -> String {
        var (key, content, milliseconds): (Value?, Value?, Value?)
        for index in 0..<(value.has(.map) ? value.count : 0) {
            let field = value.pairs[2 * index + 1]
            switch value.pairs[2 * index].text.string {
            case "key": key = field
            case "value": content = field
            case "milliseconds": milliseconds = field
            case let name: throw PlainEntryError(reason: "unknown field \"\(name)\" in an entry")
            }
        }
        let isRow = space.hasPrefix(DataKey.space(ofMap: ""))
        guard let content, isRow == (key != nil), milliseconds.map({ $0.has(.integer) }) ?? true else {
            let example = isRow ? #"{"key": "ann", "value": 5}"# : #"{"value": 5}"#
            throw PlainEntryError(reason: "an entry of \(space) must look like \(example)")
        }
        guard let place = DataKey(space, try key.map { try ValueDocument.encodedKey($0) } ?? []) else {
            throw PlainEntryError(reason: "the key is longer than \(DataKey.keyBytesLimit) bytes")
        }
        let encoded = try ValueDocument.encoded(content)
        guard encoded.count <= DataStore.valueBytesLimit else {
            throw PlainEntryError(
                reason: "the encoded value is \(encoded.count) bytes long, but the limit is "
                    + "\(DataStore.valueBytesLimit)"
            )
        }
        guard milliseconds.map({ $0.integer >= (isRow ? 1 : 0) }) ?? true else {
            throw PlainEntryError(reason: "\"milliseconds\" must be at least \(isRow ? 1 : 0)")
        }
        let entry = DataStore.Entry(
            isRow ? .row : .item,
            place,
            encoded,
            milliseconds: milliseconds?.integer
        )
        return SnapshotLines.line(of: entry)
    }
}

/// An error in a line that describes a map entry or a queue item.
package struct PlainEntryError: Error, CustomStringConvertible {
    let reason: String

    package var description: String { self.reason }
}
