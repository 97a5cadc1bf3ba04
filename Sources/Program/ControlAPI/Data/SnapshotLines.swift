import ActorsCore
import DataCore
import Engine
import FoundationEssentials
import HTTPTypes
import ProgramRuntime
import WireFormat

/// An encoder that writes a snapshot of the store as JSON lines, one chunk at a time.
///
/// The first line lists the spaces. The rows follow, then the queue items, and the last line holds the number of
/// entries:
///
///     {"spaces":["map:users"]}
///     {"row":"map:users","key":"BnVzZXI6MQ","value":"BAEAAAAAAAAA","milliseconds":5000}
///     {"item":"queue:orders","key":"","value":"BmE"}
///     {"end":2}
///
/// Keys and values are binary-encoded and then written as base64, because JSON cannot represent all FluentAI values.
struct SnapshotLines: Sendable {
    private enum Place {
        case start
        case bucket(DataStore.Entry.Kind, Int)
        case end
    }

    private let store: DataStore
    let spaces: [String]
    private let isWanted: Set<String>
    private var place = Place.start

    /// The remaining entries of the current bucket.
    ///
    /// A queue may not fit in one chunk.
    private var entries: ArraySlice<DataStore.Entry> = []
    private var count = 0

    private static let partBytes = 1 << 20

    /// Returns whether the given key space holds pending client requests or job state, which are meaningful only within
    /// this cluster.
    private static func isPassing(_ space: String) -> Bool { !space.contains(":") }

    /// Creates an encoder for the given key spaces.
    ///
    /// If `spaces` is nil, all spaces are included except the internal ones that hold client requests and job state.
    init(of store: DataStore, spaces: Set<String>?, omitting omitted: String? = nil) {
        self.store = store
        self.spaces = store.bytes.keys.filter { $0 != omitted && (spaces?.contains($0) ?? !Self.isPassing($0)) }
            .sorted()
        self.isWanted = Set(self.spaces)
    }

    /// Returns the next chunk of lines, about 1 MiB, or nil after the last chunk.
    mutating func next() -> String? {
        var text = ""
        while text.utf8.count < Self.partBytes {
            if let entry = self.entries.popFirst() {
                self.count += 1
                text += Self.line(of: entry)
                continue
            }
            switch self.place {
            case .start:
                // Omit a version below `restoreMargin`, because a restore always raises the store's version past it.
                let version = self.store.changes.newest
                let head = JSONValue([
                    "spaces": .array(self.spaces.map { .string($0) }),
                    "version": version >= DataStore.restoreMargin ? .count(version) : nil,
                ])
                text += head.text + "\n"
                self.place = .bucket(.row, 0)
            case .bucket(let kind, let number) where number < DataKey.bucketCount:
                self.entries = self.store.entries(kind, inBucket: number, of: self.isWanted.contains)[...]
                self.place = .bucket(kind, number + 1)
            // Write rows before queue items. An actor that received a message before its state was restored would
            // restart from its initial state.
            case .bucket(.row, _): self.place = .bucket(.item, 0)
            case .bucket(.item, _):
                text += "{\"end\":\(self.count)}\n"
                self.place = .end
            case .end: return text.isEmpty ? nil : text
            }
        }
        return text
    }

    static func line(of entry: DataStore.Entry) -> String {
        let document = JSONValue([
            entry.kind == .row ? "row" : "item": .string(entry.key.space),
            "key": .string(Data(entry.key.key).base64EncodedString()),
            "value": .string(Data(entry.content).base64EncodedString()),
            "milliseconds": entry.milliseconds.map { .count($0) },
        ])
        return document.text + "\n"
    }

    // MARK: Reading

    /// Returns the rows and items in the given snapshot lines, skipping the header and the end marker.
    static func entries(in text: [UInt8]) throws(Problem) -> [DataStore.Entry] { try self.read(text).entries }

    /// Parses snapshot lines, and returns their entries and the version of the saved store.
    ///
    /// The version is 0 if the lines do not specify it.
    static func read(_ text: [UInt8]) throws(Problem) -> (entries: [DataStore.Entry], version: UInt64) {
        var entries: [DataStore.Entry] = []
        var version: UInt64 = 0
        for (index, bytes) in text.split(separator: UInt8(ascii: "\n")).enumerated() {
            let line: Line
            do {
                line = try ValueDocument.read(Array(bytes), "the line") { value, _ in try Line(value) }
            } catch {
                throw self.problem(index, "it is not a JSON line in the snapshot format")
            }
            version = max(version, line.version)
            guard let (kind, space) = line.place else { continue }
            guard let encodedKey = line.key.flatMap({ Data(base64Encoded: $0) }),
                let content = line.value.flatMap({ Data(base64Encoded: $0) }),
                content.count <= DataStore.contentBytesLimit, let key = DataKey(space, Array(encodedKey))
            else { throw self.problem(index, "its key or value is not base64, or is too long") }
            let hasValues = [KeySpace.map, .queue, .queueFailures].contains { $0.contains(space) }
            guard !hasValues || ValueDocument.decode(Array(content), { _, _ in true }) == true else {
                throw self.problem(index, "its value is corrupt")
            }
            entries.append(DataStore.Entry(kind, key, Array(content), milliseconds: line.milliseconds))
        }
        return (entries, version)
    }

    private struct Line {
        /// The entry's kind and key space, or nil for the header and the end marker.
        var place: (kind: DataStore.Entry.Kind, space: String)?
        var key: Data?
        var value: Data?
        var milliseconds: Int64?
        var version: UInt64 = 0

        /// Parses a line, and throws if it is not an object or has an unknown field.
        init(_ object: Value) throws {
            guard object.has(.map) else { throw Problem.otherVersions }
            for index in 0..<object.count {
                let value = object.pairs[2 * index + 1]
                let text = value.has(.string) ? Data(value.text.array) : nil
                switch (object.pairs[2 * index].text.string, text) {
                case ("row", _?): self.place = (.row, value.text.string)
                case ("item", _?): self.place = (.item, value.text.string)
                case ("key", let text?): self.key = text
                case ("value", let text?): self.value = text
                case ("milliseconds", nil) where value.has(.integer): self.milliseconds = value.integer
                case ("version", nil) where value.has(.integer): self.version = UInt64(clamping: value.integer)
                case ("spaces", nil), ("end", nil): break
                default: throw Problem.otherVersions
                }
            }
        }
    }

    private static func problem(_ index: Int, _ reason: String) -> Problem {
        Problem(.badRequest, "cannot restore line \(index + 1): \(reason); nothing was changed")
    }
}
