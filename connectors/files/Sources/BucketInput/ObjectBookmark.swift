internal import ConnectorKit
internal import CoreTypes
internal import ObjectStorage

/// The checkpointed state of a followed object, which is encoded in the name of its split.
///
/// The name is `object:STATE:VERSION:URL`. The last two are percent-encoded, so that names are equal only if their bytes
/// are. A space and the progress may follow, as hexadecimal fields separated by dots.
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

    /// The offset or the row number of the last delivered record plus one.
    var position: Int64 = 0

    /// Whether the reader has given up, because this version no longer exists.
    var isAbandoned: Bool = false

    /// The ``identityHash`` of the object whose place this one has taken, or zero.
    var predecessor: UInt64 = 0

    /// The fingerprint, or nil for a typed object, and for one that an earlier release has started to read.
    var content: ObjectContent?

    var hasEnded: Bool { self.state == .done || self.isAbandoned }

    var name: String {
        let fields: [UInt64] =
            [UInt64(self.position), self.isAbandoned ? 1 : 0, self.predecessor] + (self.content?.fields ?? [])
        let progress: String = fields.map { String($0, radix: 16) }.joined(separator: ".")
        return "object:\(self.state.rawValue):\(self.identity)" + (fields == [0, 0, 0] ? "" : " " + progress)
    }

    /// Returns the ``identity`` in a name, without decoding it.
    static func identity(in name: String) -> String {
        let fields = name.utf8.split(separator: UInt8(ascii: ":"), maxSplits: 2, omittingEmptySubsequences: false)
        return String(decoding: fields[fields.count - 1].prefix { $0 != UInt8(ascii: " ") }, as: UTF8.self)
    }

    /// The part of the name that does not change while the object is read.
    var identity: String { "\(Self.escaped(self.version)):\(Self.escaped(self.path))" }

    var identityHash: UInt64 { ByteDigest(of: self.identity.utf8, at: 0).hash }

    /// The bytes of the path, because Swift treats different spellings of an accent as equal.
    var pathBytes: [UInt8] { Array(self.path.utf8) }

    var byteCount: Int64 { ObjectVersion(key: "", splitVersion: self.version)?.byteCount ?? 0 }

    /// Whether the file may be listed while it is being written, and may be renamed.
    var grows: Bool { ObjectURL(self.path)?.scheme.listsUnfinishedFiles == true }

    /// The error for an object that is gone before its end was read.
    var loss: ConnectorError {
        let message: String =
            "cannot follow '\(self.path)': it was removed or replaced before it was read completely; restore it, or set "
            + ":allow-partial true (allow_partial in SQL) to accept the loss"
        return ConnectorError(.user, retry: .never, message)
    }

    /// Returns the range from `start` to the listed end; text can still be read after the file has grown.
    func split(from start: Int64, isText: Bool = true) -> Split {
        var object: ObjectVersion? = isText && self.grows ? ObjectVersion(key: "", splitVersion: self.version) : nil
        object?.allowGrowth()
        return Split(id: SplitID(rawValue: 0), resource: self.path, start: start, end: nil, weightBytes: self.byteCount)
            .with(version: object?.splitVersion ?? self.version)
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
        let start = name.utf8.prefix { $0 != UInt8(ascii: " ") }
        let fields = start.split(separator: UInt8(ascii: ":"), maxSplits: 3, omittingEmptySubsequences: false)
        guard fields.count == 4, let state = State(rawValue: String(decoding: fields[1], as: UTF8.self)) else {
            return nil
        }
        self.init(state: state, path: FolderFields.unescaped(fields[3]), version: FolderFields.unescaped(fields[2]))
        let progress: [UInt64] = name.utf8.dropFirst(start.count + 1).split(separator: UInt8(ascii: "."))
            .compactMap { UInt64(String(decoding: $0, as: UTF8.self), radix: 16) }
        if progress.count >= 3 {
            (self.position, self.isAbandoned) = (Int64(clamping: progress[0]), progress[1] == 1)
            (self.predecessor, self.content) = (progress[2], ObjectContent(fields: Array(progress[3...])))
        }
        guard self.name == name, ObjectURL(self.path) != nil else { return nil }
    }
}
