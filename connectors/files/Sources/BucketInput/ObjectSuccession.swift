internal import ConnectorKit
internal import CoreTypes

/// The decision which new objects of a listing continue the missing ones, so that no record is lost or read twice.
struct ObjectSuccession {
    struct Outcome {
        /// The new objects that can be read, each from its position.
        var admitted: [ObjectBookmark] = []

        /// The missing objects that are accounted for, with the identities of their successors.
        var retired: [(object: ObjectBookmark, successor: String?)] = []

        /// The paths whose earlier records no longer exist, although they do not rotate.
        var rewritten: [String] = []

        /// Whether a new object must be examined again after the next listing.
        var isWaiting: Bool = false
    }

    /// The size below which a file is too short to be recognised under an unrelated name.
    private static let recognisedBytes: Int64 = 1 << 10

    /// The time for which a replacement must be unchanged if it may be an early stage of the old file's next upload.
    private static let shortSettlingTime: Duration = .seconds(5)

    /// The time after which the writer of an unchanged file is assumed to have finished.
    static let settlingTime: Duration = .seconds(20)

    let rotates: Bool?
    let allowsPartial: Bool

    /// Returns up to `count` bytes of an object's text.
    let read: (ObjectBookmark, _ offset: Int64, _ count: Int) throws(ConnectorError) -> [UInt8]

    /// Returns the time since an object was first listed in this version.
    let age: (ObjectBookmark) -> Duration

    /// The objects that are no longer listed, by the bytes of their paths.
    private var unclaimed: [[UInt8]: [ObjectBookmark]] = [:]
    private var outcome = Outcome()

    init(
        rotates: Bool?,
        allowsPartial: Bool,
        read: @escaping (ObjectBookmark, Int64, Int) throws(ConnectorError) -> [UInt8],
        age: @escaping (ObjectBookmark) -> Duration
    ) {
        (self.rotates, self.allowsPartial, self.read, self.age) = (rotates, allowsPartial, read, age)
    }

    /// Decides about the objects of a listing, or throws if records would be lost or repeated.
    ///
    /// `deferred` are the new objects that cannot be read yet, and `former` returns the object that was last removed
    /// from a path.
    mutating func resolve(
        new: [ObjectBookmark],
        deferred: [ObjectBookmark],
        missing: [ObjectBookmark],
        former: (String) -> ObjectBookmark?
    ) throws(ConnectorError) -> Outcome {
        self.unclaimed = Dictionary(grouping: missing, by: \.pathBytes)
        var others: [(object: ObjectBookmark, old: ObjectBookmark?, relation: ObjectContent.Relation?)] = []
        for object in new {
            guard let old = self.unclaimed[object.pathBytes]?.last ?? former(object.path) else {
                others.append((object, nil, nil))
                continue
            }
            // An upload starts with an empty file, which shows nothing about its content.
            if object.byteCount == 0, old.state == .done { continue }
            do throws(ConnectorError) {
                let relation: ObjectContent.Relation? = old.hasEnded ? try self.relation(of: object, to: old) : nil
                if relation == .continues {
                    self.admit(object, after: old, continues: true)
                } else if old.hasEnded {
                    others.append((object, old, relation))
                } else {
                    self.outcome.isWaiting = true
                }
            } catch {
                self.outcome.isWaiting = true
            }
        }
        let busy = Set(new.map(\.pathBytes)).subtracting(others.map(\.object.pathBytes))
        others.removeAll { self.takeRenamed($0.object, besides: busy) }
        // The earlier file at a path is no concern if it has been found under another name.
        let moved = Set(self.outcome.retired.map(\.object.identity))
        for (object, old, relation) in others {
            guard let old, !moved.contains(old.identity) else {
                self.outcome.admitted.append(object)
                continue
            }
            try self.replace(old, with: object, relation)
        }
        let awaited = Set((new + deferred).map(\.pathBytes))
        for old in missing where old.hasEnded && self.unclaimed[old.pathBytes]?.contains(old) == true {
            guard !awaited.contains(old.pathBytes), !(old.grows && self.outcome.isWaiting) else { continue }
            try self.checkIsRead(old)
            self.outcome.retired.append((old, nil))
        }
        return self.outcome
    }

    /// Compares the two versions, or returns nil if the old one has no fingerprint.
    private func relation(
        of object: ObjectBookmark,
        to old: ObjectBookmark
    ) throws(ConnectorError) -> ObjectContent.Relation? {
        guard old.position > 0 else { return .differs }
        // A log that has grown in place is not fetched again at each append.
        let checksMiddle: Bool = !object.grows || object.byteCount <= old.byteCount
        return try old.content?.relation(checksMiddle: checksMiddle) { offset, count throws(ConnectorError) in
            try self.read(object, offset, count)
        }
    }

    private mutating func admit(_ object: ObjectBookmark, after old: ObjectBookmark, continues: Bool) {
        var object: ObjectBookmark = object
        if continues { (object.position, object.content) = (old.position, old.content) }
        object.predecessor = old.identityHash
        self.unclaimed[old.pathBytes]?.removeAll { $0 == old }
        self.outcome.admitted.append(object)
        self.outcome.retired.append((old, object.identity))
    }

    /// Returns whether a file is, or may be, a missing one under another name, as after an upload or a rotation.
    private mutating func takeRenamed(_ object: ObjectBookmark, besides busy: Set<[UInt8]>) -> Bool {
        guard object.grows, !self.unclaimed.isEmpty else { return false }
        let candidates: [ObjectBookmark] = self.unclaimed.filter { !busy.contains($0.key) }.values.joined()
            .filter { $0.grows && $0.pathBytes != object.pathBytes }.sorted { $0.path < $1.path }
        var head: [UInt8]?
        do throws(ConnectorError) {
            for old in candidates where old.hasEnded {
                let isRelated: Bool = Self.areRelated(old, object)
                // Without a fingerprint, only the names and the versions can show a rename.
                var isSame: Bool = isRelated && (old.position == 0 || old.version == object.version)
                if old.position > 0, let content = old.content {
                    guard isRelated || content.byteCount >= Self.recognisedBytes else { continue }
                    if head == nil { head = try self.read(object, 0, ByteDigest.headLimit) }
                    guard content.hasHead(of: head ?? []) else { continue }
                    isSame = try self.relation(of: object, to: old) == .continues
                }
                guard isSame else { continue }
                self.admit(object, after: old, continues: old.position > 0)
                return true
            }
            if candidates.allSatisfy(\.hasEnded) { return false }
        } catch {}
        self.outcome.isWaiting = true
        return true
    }

    /// Returns whether one path extends the other, or an unchanged log has been renumbered, as from `a.1` to `a.2`.
    private static func areRelated(_ old: ObjectBookmark, _ new: ObjectBookmark) -> Bool {
        if old.path.hasPrefix(new.path) || new.path.hasPrefix(old.path) { return true }
        let (before, after): (RotatedName, RotatedName) = (RotatedName(old.path), RotatedName(new.path))
        return old.version == new.version && before.origins.contains { after.derives(from: $0.name) }
    }

    /// Admits an object that does not continue the earlier one at its path.
    private mutating func replace(
        _ old: ObjectBookmark,
        with object: ObjectBookmark,
        _ relation: ObjectContent.Relation?
    ) throws(ConnectorError) {
        guard old.position > 0 else {
            if self.rotates == true, !old.grows { try self.checkIsRead(old) }
            return self.admit(object, after: old, continues: false)
        }
        if object.grows, object.byteCount < old.byteCount,
            relation != .differs || object.byteCount < ByteDigest.headLimit,
            self.age(object) < (relation == .differs ? Self.shortSettlingTime : Self.settlingTime)
        {
            return self.outcome.isWaiting = true
        }
        guard self.rotates ?? (relation == .differs) else {
            let reason: String =
                switch relation {
                case .extendsLine: "its last line was read without a newline, and has grown since"
                case .repeats: "it was rewritten, and repeats records that were already read"
                default: "it was rewritten, and may repeat records that were already read"
                }
            throw .corrected(object.path, reason)
        }
        try self.checkIsRead(old)
        if self.rotates == nil { self.outcome.rewritten.append(object.path) }
        self.admit(object, after: old, continues: false)
    }

    private func checkIsRead(_ old: ObjectBookmark) throws(ConnectorError) {
        if old.state == .open, old.byteCount > 0, !self.allowsPartial { throw old.loss }
    }
}
