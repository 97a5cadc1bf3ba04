internal import ConnectorKit
internal import CoreTypes
internal import ObjectStorage

/// The checkpointed state of a followed object, which is encoded in the name of its split.
///
/// The name is `object:STATE:VERSION:URL`. The last two are percent-encoded, so that names are equal only if their bytes
/// are.
struct ObjectBookmark: Equatable, Sendable {
    enum State: String, Sendable {
        case open
        /// All records have been delivered or deliberately skipped.
        case done
    }

    var state: State
    let path: String

    /// The size and tag, or an empty text for the split that stands for a prefix without objects.
    let version: String

    var name: String { Self.name(self.state, self.identity) }

    static func name(_ state: State, _ identity: String) -> String { "object:\(state.rawValue):\(identity)" }

    /// The part of the name that does not change while the object is read.
    var identity: String { "\(Self.escaped(self.version)):\(Self.escaped(self.path))" }

    var byteCount: Int64 { ObjectVersion(key: "", splitVersion: self.version)?.byteCount ?? 0 }

    func split(from start: Int64) -> Split {
        Split(id: SplitID(rawValue: 0), resource: self.path, start: start, end: nil, weightBytes: self.byteCount)
            .with(version: self.version)
    }

    private static func escaped(_ text: String) -> String {
        var bytes: [UInt8] = []
        for byte in text.utf8 {
            if byte > 0x20, byte < 0x7F, byte != UInt8(ascii: "%"), byte != UInt8(ascii: ":") {
                bytes.append(byte)
            } else {
                bytes += ((byte < 0x10 ? "%0" : "%") + String(byte, radix: 16)).utf8
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

extension ObjectBookmark {
    init?(name: String) {
        let fields = name.utf8.split(separator: UInt8(ascii: ":"), maxSplits: 3, omittingEmptySubsequences: false)
        guard fields.count == 4, let state = State(rawValue: String(decoding: fields[1], as: UTF8.self)) else {
            return nil
        }
        self.init(state: state, path: FolderFields.unescaped(fields[3]), version: FolderFields.unescaped(fields[2]))
        guard self.name == name, ObjectURL(self.path) != nil else { return nil }
    }
}
