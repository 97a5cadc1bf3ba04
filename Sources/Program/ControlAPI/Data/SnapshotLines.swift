import ActorsCore
import ClusterCore
import DataCore
import Engine
import FluentSyntax
import FoundationEssentials
import HTTPTypes
import ProgramRuntime
import RaftKV
import WireFormat

/// An encoder that writes a snapshot of the store as JSON lines, one chunk at a time.
///
/// The first line lists the spaces. The rows follow, and then the queue items. ``SnapshotStream`` adds the keys of
/// external spaces, and a last line with the number of entries:
///
///     {"spaces":["map:users"]}
///     {"row":"map:users","key":"BnVzZXI6MQ","value":"BAEAAAAAAAAA","milliseconds":5000}
///     {"item":"queue:orders","key":"","value":"BmE"}
///     {"external":"counter:visits","key":"","count":"7"}
///     {"end":3}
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
    private let externalNames: [String]
    private let isWanted: Set<String>
    private var place = Place.start

    /// The remaining entries of the current bucket.
    ///
    /// A queue may not fit in one chunk.
    private var entries: ArraySlice<DataStore.Entry> = []
    private(set) var count = 0

    static let partBytes = 1 << 20

    /// Returns whether the given key space holds pending client requests or job state, which are meaningful only within
    /// this cluster.
    private static func isPassing(_ space: String) -> Bool { !space.contains(":") }

    /// Creates an encoder for the given key spaces.
    ///
    /// If `spaces` is nil, all spaces are included except the internal ones that hold client requests and job state.
    init(of store: DataStore, spaces: Set<String>?, omitting omitted: String?, listing externalNames: [String]) {
        (self.store, self.externalNames) = (store, externalNames)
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
                    "spaces": .array((self.spaces + self.externalNames).map { .string($0) }),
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
            case .bucket(.item, _): self.place = .end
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

    static func line(of entry: ExternalSpaces.Entry) -> String {
        var (replication, times, value, count) = (0, GroupTimes?.none, JSONValue?.none, JSONValue?.none)
        switch entry.space {
        case .eventual(let collection): replication = collection.replication
        case .raft(_, let own): times = own
        }
        switch entry.row.value {
        case .bytes(let bytes)?: value = .string(Data(bytes).base64EncodedString())
        // A count can exceed the integers that JSON parsers preserve.
        case .count(let number)?: count = .string(String(number))
        case nil: break
        }
        let document = JSONValue([
            "external": .string(entry.space.name), "key": .string(Data(entry.row.key).base64EncodedString()),
            "value": value, "count": count, "milliseconds": entry.row.milliseconds.map { .count($0) },
            "replication": replication == 0 ? nil : .count(replication),
            "electionTimeout": times.map { .count($0.electionTimeout) },
            "heartbeatInterval": times.map { .count($0.heartbeatInterval) },
        ])
        return document.text + "\n"
    }

    // MARK: Reading

    /// The contents of some snapshot lines.
    struct Batch {
        var entries: [DataStore.Entry] = []
        var external: [ExternalSpaces.Entry] = []

        /// The version of the saved store, or 0 if the lines do not specify it.
        var version: UInt64 = 0
    }

    /// Returns the rows and items in the given snapshot lines, skipping the header and the end marker.
    static func entries(in text: [UInt8]) throws(Problem) -> [DataStore.Entry] { try self.read(text).entries }

    static func read(_ text: [UInt8]) throws(Problem) -> Batch {
        var batch = Batch()
        for (index, bytes) in text.split(separator: UInt8(ascii: "\n")).enumerated() {
            let line: Line
            do {
                line = try ValueDocument.read(Array(bytes), "the line") { value, _ in try Line(value) }
            } catch {
                throw self.problem(index, "it is not a JSON line in the snapshot format")
            }
            batch.version = max(batch.version, line.version)
            if let name = line.external {
                guard let entry = line.entry(in: name) else {
                    throw self.problem(index, "its space, key or value is invalid")
                }
                batch.external.append(entry)
            }
            guard let (kind, space) = line.place else { continue }
            guard let encodedKey = line.key.flatMap({ Data(base64Encoded: $0) }),
                let content = line.value.flatMap({ Data(base64Encoded: $0) }),
                content.count <= DataStore.contentBytesLimit, let key = DataKey(space, Array(encodedKey))
            else { throw self.problem(index, "its key or value is not base64, or is too long") }
            let hasValues = [KeySpace.map, .queue, .queueFailures].contains { $0.contains(space) }
            guard !hasValues || ValueDocument.decode(Array(content), { _, _ in true }) == true else {
                throw self.problem(index, "its value is corrupt")
            }
            batch.entries.append(DataStore.Entry(kind, key, Array(content), milliseconds: line.milliseconds))
        }
        return batch
    }

    private struct Line {
        /// The entry's kind and key space, or nil unless it belongs to the store.
        var place: (kind: DataStore.Entry.Kind, space: String)?
        var external: String?
        var key: Data?
        var value: Data?
        var count: Int128?
        var milliseconds: Int64?
        var version: UInt64 = 0
        var replication = 0
        var times: (election: UInt32, heartbeat: UInt32) = (0, 0)

        /// Parses a line, and throws if it is not an object or has an unknown field.
        init(_ object: Value) throws {
            guard object.has(.map) else { throw Problem.otherVersions }
            for index in 0..<object.count {
                let value = object.pairs[2 * index + 1]
                let text = value.has(.string) ? Data(value.text.array) : nil
                let isInteger = value.has(.integer)
                switch (object.pairs[2 * index].text.string, text) {
                case ("row", _?): self.place = (.row, value.text.string)
                case ("item", _?): self.place = (.item, value.text.string)
                case ("external", _?): self.external = value.text.string
                case ("key", let text?): self.key = text
                case ("value", let text?): self.value = text
                case ("count", _?): self.count = Int128(value.text.string)
                case ("milliseconds", nil) where isInteger: self.milliseconds = value.integer
                case ("version", nil) where isInteger: self.version = UInt64(clamping: value.integer)
                case ("replication", nil) where isInteger: self.replication = Int(clamping: value.integer)
                case ("electionTimeout", nil) where isInteger: self.times.election = UInt32(clamping: value.integer)
                case ("heartbeatInterval", nil) where isInteger: self.times.heartbeat = UInt32(clamping: value.integer)
                case ("spaces", nil), ("end", nil): break
                default: throw Problem.otherVersions
                }
            }
        }

        /// Returns the line as a key of an external space, or nil if that space cannot hold it.
        func entry(in name: String) -> ExternalSpaces.Entry? {
            let times = GroupTimes(electionTimeout: self.times.election, heartbeatInterval: self.times.heartbeat)
            let bytes = self.value.flatMap { Data(base64Encoded: $0) }.map { Array($0) }
            guard let space = ExternalSpaces.Space(name, replication: self.replication, times: times),
                let key = self.key.flatMap({ Data(base64Encoded: $0) }), self.milliseconds ?? 1 > 0,
                let value = bytes.map(EventualValue.bytes) ?? self.count.map(EventualValue.count)
            else { return nil }
            let isValid: Bool
            switch space {
            case .raft:
                isValid =
                    (1...KeyValueStore.keyBytesLimit).contains(key.count)
                    && bytes?.count ?? .max <= KeyValueStore.valueBytesLimit
            case .eventual(let collection):
                let isReadable = bytes.map {
                    collection.kind == .set || ValueDocument.decode($0) { _, _ in true } == true
                }
                isValid =
                    key.count <= DataLimits.keyBytes && bytes?.count ?? 0 <= DataLimits.valueBytes
                    && isReadable != false
            }
            let row = EventualRow(key: Array(key), value: value, milliseconds: self.milliseconds)
            return isValid ? ExternalSpaces.Entry(space: space, row: row) : nil
        }
    }

    private static func problem(_ index: Int, _ reason: String) -> Problem {
        Problem(.badRequest, "cannot restore line \(index + 1): \(reason); nothing was changed")
    }
}
