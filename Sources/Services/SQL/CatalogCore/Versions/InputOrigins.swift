/// The ancestors that the inputs of a stream have in common, and whether their versions reveal all of them.
///
/// A version ends at a batch view, and does not relate two replication slots of one database.
package struct InputOrigins {
    private enum Origin: Hashable {
        case view(ObjectKey)
        case database(String)
    }

    /// The last view, capture or stream on the way to an origin whose version the input has.
    private enum Path: Hashable {
        case view(ObjectKey)
        case capture(String)
        case stream
    }

    private typealias Paths = [Origin: Set<Path>]

    /// Whether some inputs have a common ancestor.
    package private(set) var areRelated = false

    /// A view that has a common ancestor with another input, which no version reveals.
    package private(set) var unversioned: StoredObject?

    /// Examines the objects that a query names.
    ///
    /// `capture` returns the capture from which a view reads its tables, or the stream itself for nil, and `database`
    /// returns the transaction log of a table.
    package init(
        of keys: [ObjectKey],
        in catalog: CatalogState,
        capture: (StoredObject?) -> String?,
        database: (StoredObject) -> String?
    ) {
        var known: [ObjectKey: Paths] = [:]
        func inputs(of keys: [ObjectKey], reader: StoredObject?) -> [(view: StoredObject?, paths: Paths)] {
            let reached = CatalogState.closure(of: keys) { key in
                catalog[key].flatMap { $0.kind == .materializedView ? nil : $0.definition.dependencies.map(\.key) }
                    ?? []
            }
            let objects: [StoredObject] = reached.sorted().compactMap { catalog[$0] }
            let own: Path = capture(reader).map(Path.capture) ?? reader.map { .view($0.key) } ?? .stream
            let tables = Dictionary(objects.compactMap(database).map { (Origin.database($0), Set([own])) }) { $1 }
            return [(nil, tables)] + objects.filter { $0.kind == .materializedView }.map { ($0, paths(of: $0)) }
        }
        func paths(of view: StoredObject) -> Paths {
            if let paths = known[view.key] { return paths }
            known[view.key] = [:]
            let generation: Generation? = view.replacement ?? view.current
            var paths: Paths = [:]
            let dependencies = (generation?.definition ?? view.definition).dependencies
            for input in inputs(of: dependencies.map(\.key), reader: view) { paths.merge(input.paths) { $0.union($1) } }
            if generation?.isStreaming != true { paths = paths.mapValues { _ in [.view(view.key)] } }
            paths[.view(view.key)] = [.view(view.key)]
            known[view.key] = paths
            return paths
        }
        let all = inputs(of: keys, reader: nil)
        for (index, input) in all.enumerated() {
            for other in all[..<index] {
                let shared: [Origin] = input.paths.keys.filter { other.paths[$0] != nil }
                self.areRelated = self.areRelated || !shared.isEmpty
                let isHidden: Bool = shared.contains { input.paths[$0] != other.paths[$0] }
                if isHidden { self.unversioned = self.unversioned ?? input.view }
            }
        }
    }
}
