/// The backups of one cluster, as found in a listing of its folder.
///
/// Backups are ordered by their attempt numbers, so retention does not depend on any clock.
package struct BackupSeries: Sendable {
    /// The object that is written last and removed first, and whose existence makes a backup complete.
    package static let manifestName = "backup.json"
    private static let prefix = "backup-"
    private static let referencePrefix = "_NEEDS-"
    private static let digitCount = 8

    private var keys: [Int: [String]] = [:]

    /// Groups keys that are relative to the cluster's folder, and ignores those that belong to no backup.
    package init(keys: [String]) {
        for key in keys {
            if let number = Self.number(in: key) { self.keys[number, default: []].append(key) }
        }
    }

    package static func folder(of number: Int) -> String {
        self.prefix + String(repeating: "0", count: max(0, self.digitCount - "\(number)".count)) + "\(number)"
    }

    /// Returns the number of the backup that contains a key.
    package static func number(in key: String) -> Int? {
        guard let number = Int(key.dropFirst(self.prefix.count).prefix { $0 != "/" }),
            (1..<Int.max / 2).contains(number),
            key.utf8.starts(with: "\(self.folder(of: number))/".utf8)
        else { return nil }
        return number
    }

    /// Returns the name of the object by which a backup retains the earlier one that contains a key.
    package static func reference(to key: String) -> String? {
        self.number(in: key).map { "\(self.referencePrefix)\($0)" }
    }

    private func references(of number: Int) -> [Int] {
        let prefix = "\(Self.folder(of: number))/\(Self.referencePrefix)"
        return (self.keys[number] ?? []).filter { $0.hasPrefix(prefix) }.compactMap { Int($0.dropFirst(prefix.count)) }
    }

    private static func manifest(of number: Int) -> String { "\(self.folder(of: number))/\(self.manifestName)" }

    /// The numbers of the complete backups, oldest first.
    package var complete: [Int] { self.keys.filter { $1.contains(Self.manifest(of: $0)) }.keys.sorted() }

    /// Returns the keys to remove after an attempt has ended; all manifests must be removed before any other key.
    package func obsolete(after attempt: Int, keeping count: Int) -> (manifests: [String], others: [String]) {
        let complete = self.complete
        // A failed attempt removes only itself. So does an overtaken one, whose files its successor may have removed.
        var numbers = [attempt]
        if complete.last == attempt {
            let kept = Set(complete.suffix(max(count, 1)).flatMap { [$0] + self.references(of: $0) })
            numbers = self.keys.keys.filter { $0 < attempt && !kept.contains($0) }.sorted()
        }
        let others = numbers.flatMap { number in (self.keys[number] ?? []).filter { $0 != Self.manifest(of: number) } }
        return (numbers.filter(complete.contains).map(Self.manifest), others)
    }
}
