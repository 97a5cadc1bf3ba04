internal import RecordCodecs
internal import WireFormat

/// The copies of stored objects in the comment lines that end the source of a job.
///
/// The job therefore keeps its definitions through restarts and backups, and its line numbers do not change. Only the
/// names of its secrets are copied.
package struct PinnedObjects: Sendable {
    private static let markers = (sql: "-- weir:stored ", program: ";; weir:stored ")

    /// The copied objects, without secrets and generations.
    package private(set) var catalog = CatalogState()
    package private(set) var secrets: [String] = []

    /// The length of the source without these lines.
    package private(set) var programLength: Int
    package var isEmpty: Bool { self.catalog.count == 0 && self.secrets.isEmpty }

    /// The name of a copied object whose dependencies are those of the source's own query, with their numbers of columns.
    package static let queryName = "(query)"

    /// Returns the name of the parameter that holds the value of a secret while a job runs.
    package static func parameter(_ secret: String) -> String { "secret." + secret }

    package init(in source: [UInt8]) {
        self.programLength = source.count
        var rest = source[...]
        while rest.last == UInt8(ascii: "\n") { rest.removeLast() }
        while rest.last == UInt8(ascii: "}"), let start = rest.lastIndex(of: UInt8(ascii: "\n")) {
            let line = rest[(start + 1)...]
            guard line.starts(with: Self.markers.sql.utf8) || line.starts(with: Self.markers.program.utf8),
                let json = try? JSONValue(parsing: Array(line.dropFirst(Self.markers.sql.utf8.count))),
                let key = json.string("key").flatMap({ ObjectKey(text: $0) })
            else { return }
            if key.namespace == .secret {
                self.secrets.append(key.name)
            } else {
                self.catalog[key] = StoredObject(key, json: json[member: "row"])
            }
            (rest, self.programLength) = (rest[..<start], start)
        }
    }

    /// Returns the lines to append to a source that uses the given objects.
    package static func lines(
        for keys: [ObjectKey],
        in catalog: CatalogState,
        replacing substitutes: [StoredObject] = [],
        isSQL: Bool = true
    ) -> String {
        var catalog = catalog
        for object in substitutes { catalog[object.key] = object }
        return catalog.expansion(of: keys).map { key in
            var object = catalog[key]
            object?.current = nil
            object?.pending = nil
            object?.deferred = nil
            object?.failure = nil
            object?.changeGroup = nil
            object?.awaitsEdit = false
            object?.earlier = nil
            object?.rebuilds = nil
            let json = JSONValue(["key": .string(key.text), "row": object?.json])
            return "\n" + (isSQL ? Self.markers.sql : Self.markers.program) + json.text
        }.joined()
    }
}
