internal import ConnectorKit
internal import ObjectStorage

/// A table format whose folder keeps replaced and uncommitted files, so that only its log defines its rows.
struct TableLayout {
    private static let all = [
        TableLayout(title: "a Delta table", log: "_delta_log/"),
        TableLayout(title: "a Hudi table", log: ".hoodie/"),
        TableLayout(
            title: "an Iceberg table",
            log: "metadata/",
            entry: "snap-",
            data: "/data/",
            advice: "use iceberg_scan"
        ),
        TableLayout(title: "a Paimon table", log: "snapshot/", entry: "snapshot-", data: "/bucket-"),
    ]

    let title: String

    /// The folder of the log, and the start of the name of a file in it.
    let log: String
    var entry = ""

    /// A part of the path of every data file below the table's folder.
    var data = "/"
    var advice = "export its rows with a program that reads the format"

    /// Returns the format whose log contains a relative path, if the folder's name is sufficient to identify it.
    static func owning(_ path: String) -> TableLayout? { self.all.first { $0.entry.isEmpty && path.hasPrefix($0.log) } }

    /// Refuses to write to a partition or a file of a table, whose log would still list the replaced files.
    static func checkIsNoPartition(
        _ path: String,
        isFile: Bool = false,
        summary: String,
        hasLog: (_ folder: String) -> Bool
    ) throws(ConnectorError) {
        var folder = path.hasSuffix("/") ? path : path + "/"
        for depth in 0..<FileFinder.depthLimit {
            let (outer, last) = BucketName.split(String(folder.dropLast()))
            guard OutputDirectory.isPartitionFolder(last) || isFile && depth == 0 && last.hasSuffix(".parquet") else {
                return
            }
            folder = outer
            guard let table = self.all.first(where: { $0.entry.isEmpty && hasLog(folder + $0.log) }) else { continue }
            let reason = "it is part of \(table.title), whose log Weir cannot update; choose another directory"
            throw ConnectorError(.user, retry: .never, "cannot write to '\(summary)': \(reason)")
        }
    }

    /// Refuses the data files of a table.
    private static func check(
        _ paths: some Sequence<String>,
        name: (_ root: String) -> String,
        hasLog: (TableLayout, _ root: String, _ file: String) -> Bool
    ) throws(ConnectorError) {
        var seen: Set<String> = []
        for path in paths where path.hasSuffix(".parquet") {
            var root = BucketName.split(path).folder
            guard seen.insert(root).inserted else { continue }
            for _ in 0..<FileFinder.depthLimit {
                let inner = "/" + BucketName.relative(path, to: root)
                for layout in self.all
                where inner.indices.contains(where: { inner[$0...].hasPrefix(layout.data) })
                    && seen.insert(root + "\0" + layout.log).inserted
                {
                    guard hasLog(layout, root, path) else { continue }
                    let message: String =
                        "cannot read '\(name(root))' as plain files: it is \(layout.title), so its files include deleted "
                        + "and replaced rows; \(layout.advice), or read them anyway with a pattern such as "
                        + "'**/*.parquet' and :allow-partial true (allow_partial in SQL)"
                    throw ConnectorError(.user, retry: .never, message)
                }
                let (outer, last) = BucketName.split(String(root.dropLast()))
                guard !last.isEmpty, !GlobPattern.isHidden(last) else { break }
                root = outer
            }
        }
    }

    /// Checks the local files that one pattern matches; `allowsPartial` does not apply to a whole folder.
    static func check(
        _ files: ArraySlice<FileFinder.File>,
        of pattern: String,
        allowsPartial: Bool
    ) throws(ConnectorError) {
        let kind: FileStatus.Kind? = (try? FileStatus(of: pattern))?.kind
        guard kind != .file, kind != nil || !allowsPartial else { return }
        try self.check(files.lazy.map(\.path)) {
            $0.isEmpty ? "." : $0
        } hasLog: { layout, root, _ in
            (try? DirectoryListing.ifExists(root + layout.log))?.names.contains { $0.hasPrefix(layout.entry) } == true
        }
    }

    /// Checks the objects that were selected from the listing of a prefix, without any request for ordinary files.
    static func check(
        _ objects: [ObjectVersion],
        from page: ObjectPage,
        of prefix: String,
        in store: any ObjectStore
    ) throws(ConnectorError) {
        guard objects.contains(where: { $0.key.hasSuffix(".parquet") }) else { return }
        let folders = Set(page.objects.lazy.map { BucketName.split($0.key).folder }).union(page.folders)
        try self.check(objects.lazy.map(\.key)) {
            store.name(of: $0)
        } hasLog: { layout, root, file in
            // The log may be outside the listing. The writers of these formats put a UUID in each file name.
            let hasUUID = BucketName.split(file).file.count { $0 == "-" } >= 4
            guard root.hasPrefix(prefix) ? folders.contains(root + layout.log) : hasUUID else { return false }
            let log = try? store.list(prefix: root + layout.log + layout.entry, isRecursive: false, after: nil).wait()
            return log?.objects.isEmpty == false
        }
    }
}
