/// The versions of the catalogue's rows for one table, which reveal the statements whose effects the server does not send.
struct CatalogFingerprint {
    /// The kind of an entry, whose raw value checkpoints store.
    enum Kind: String {
        /// The file of the table or of a partition.
        case file
        case partition
        /// A partition that existed before it became one, so that it may have had rows.
        case attached
        /// A column that the job reads.
        case column
        /// A column that gave a value to the existing rows when it was added.
        case filled
        /// A value of an enum.
        case label
        case publication
        /// The table's entry in a publication.
        case member
        /// An entry that another transaction has written than the publication itself.
        case separate
        /// A publication that includes generated columns.
        case generated
        /// A table that Weir is about to add to the publication.
        case awaited
    }

    private struct Key: Hashable {
        let kind: Kind
        let id: Substring
    }

    private var entries: [Key: (name: String, version: UInt64)] = [:]

    /// Parses the entries with a prefix, which is followed by `kind/id/name`.
    init(_ stored: [String: UInt64], prefix: String = "") {
        for (text, version) in stored where text.hasPrefix(prefix) {
            let parts = text.dropFirst(prefix.count).split(
                separator: "/",
                maxSplits: 2,
                omittingEmptySubsequences: false
            )
            guard parts.count == 3, let kind = Kind(rawValue: String(parts[0])) else { continue }
            self.entries[Key(kind: kind, id: parts[1])] = (String(parts[2]), version)
        }
    }

    func stored(prefix: String) -> [String: UInt64] {
        Dictionary(self.entries.map { ("\(prefix)\($0.kind.rawValue)/\($0.id)/\($1.name)", $1.version) }) { $1 }
    }

    /// A hash that differs if ``changes(since:of:isForRecords:)`` finds any, or nil if nothing is known.
    var digest: UInt32? {
        let kinds: [Kind] = [.file, .partition, .column, .label, .publication]
        let texts: [String] = self.entries.filter { kinds.contains($0.key.kind) }.map {
            "\($0.kind.rawValue)/\($0.id)/\($1.version)"
        }
        return texts.isEmpty ? nil : TableBookmark.digest(ofColumn: texts.sorted().joined(separator: ","))
    }

    private func has(_ kind: Kind, _ key: Key) -> Bool { self.entries[Key(kind: kind, id: key.id)] != nil }

    private static let awaited = Key(kind: .awaited, id: "0")
    private var awaitsPublication: Bool { self.entries[Self.awaited] != nil }

    /// Records that the table may yet be added to the publication, unless an earlier fingerprint has found it there.
    mutating func awaitPublication(after old: CatalogFingerprint, isUnread: Bool) {
        guard old.awaitsPublication || isUnread && old.entries.isEmpty, !self.entries.isEmpty,
            !self.entries.contains(where: { $0.key.kind == .member && $0.value.version != 0 })
        else { return }
        self.entries[Self.awaited] = ("", 0)
    }

    /// Returns the publication that may not have contained the table all the time since an earlier fingerprint.
    func interruptedPublication(since old: CatalogFingerprint) -> String? {
        guard !old.entries.isEmpty, !old.awaitsPublication else { return nil }
        // A publication that is newer than the fingerprint was created together with its entries.
        return self.entries.first { key, entry in
            key.kind == .member && (old.entries[key].map { $0.version != entry.version } ?? self.has(.separate, key))
        }?.value.name
    }

    /// Returns a name that belonged to another column in an earlier fingerprint.
    func replacedColumn(since old: CatalogFingerprint) -> String? {
        let names = Set(old.entries.filter { $0.key.kind == .column }.map(\.value.name))
        return self.entries.filter { key, entry in
            key.kind == .column && names.contains(entry.name) && old.entries[key]?.name != entry.name
        }.map(\.value.name).min()
    }

    /// Describes the changes since an earlier fingerprint.
    ///
    /// Only records follow the table's columns, whereas a query stops if one of its columns is replaced.
    func changes(since old: CatalogFingerprint, of table: String, isForRecords: Bool) -> [String] {
        guard !old.entries.isEmpty, !self.entries.isEmpty else { return [] }
        let changed = Set(self.entries.filter { (old.entries[$0.key] ?? $0.value).version != $0.value.version }.keys)
        let (isRewritten, isAltered) = (changed.contains { $0.kind == .file }, changed.contains { $0.kind == .column })
        let replaced: String? = self.replacedColumn(since: old)
        return old.entries.merging(self.entries) { before, _ in before }.compactMap { key, entry -> String? in
            let (isNew, isGone, isChanged) = (old.entries[key] == nil, self.entries[key] == nil, changed.contains(key))
            let (partition, column) = ("the partition \(entry.name)", "the column \(entry.name) of \(table)")
            return switch key.kind {
            case .partition where isGone: "\(partition) was dropped or detached"
            case .partition where isChanged || isNew && self.has(.attached, key): "\(partition) was attached"
            case .file where isChanged && !isAltered && self.has(.partition, key):
                "\(partition) was truncated or rewritten"
            case .column where isChanged && isRewritten: "ALTER TABLE rewrote \(column)"
            case .column where !isForRecords || isGone: nil
            case .column where self.entries[key]?.name != entry.name: "\(column) was renamed"
            case .column where isNew && (isRewritten || self.has(.filled, key)): "\(column) was added with a default"
            case .column where isNew && entry.name == replaced: "\(column) was dropped and added again"
            case .label where isChanged: "the enum value \(entry.name) was renamed"
            // Weir adds this option to the publications of earlier versions.
            case .publication where self.has(.generated, key) && !old.has(.generated, key): nil
            case .publication where isChanged:
                "the publication \(entry.name) was altered and may have excluded statements"
            default: nil
            }
        }.sorted()
    }
}
