internal import CatalogCore

/// The materialized views that a stream must compute itself, so that it sees one version of each of its ancestors.
///
/// Two views commit their checkpoints independently. If both follow the same view or database, a stream that read them
/// could see a transaction in one and not in the other.
struct InputPaths {
    private enum Input: Hashable {
        case view(ObjectKey)
        case database(String)
    }

    /// The views whose queries the stream runs in place of reading their rows.
    private(set) var expanded: [ObjectKey] = []

    /// A view that shares an ancestor with another input, and cannot be expanded.
    private(set) var obstacle: StoredObject?

    /// Examines the objects that a query names; `database` returns the transaction log of a table, if it has one.
    init(
        of keys: [ObjectKey],
        in catalog: CatalogState,
        database: (StoredObject) -> String?,
        canExpand: (StoredObject) -> Bool
    ) {
        let below = { (key: ObjectKey) in catalog[key]?.definition.dependencies.map(\.key) ?? [] }
        var inputs: [ObjectKey: Input] = [:]
        for case let object? in CatalogState.closure(of: keys, below).map({ catalog[$0] }) {
            inputs[object.key] =
                object.kind == .materializedView ? .view(object.key) : database(object).map(Input.database)
        }
        while true {
            let isRead = { [expanded] (key: ObjectKey) in inputs[key] == .view(key) && !expanded.contains(key) }
            let reached = CatalogState.closure(of: keys) { isRead($0) ? [] : below($0) }.subtracting(self.expanded)
            var ancestors: [Input: Set<Input>] = [:]
            for key in reached {
                guard let input = inputs[key] else { continue }
                ancestors[input] = Set(CatalogState.closure(of: [key], below).compactMap { inputs[$0] })
            }
            // A view that another input reads can stay, because expanding that input leads to it.
            let views = reached.filter(isRead).sorted().filter { key in
                let others = ancestors.filter { $0.key != .view(key) }.values
                return !others.contains { $0.contains(.view(key)) }
                    && others.contains { !$0.isDisjoint(with: ancestors[.view(key)] ?? []) }
            }
            guard let view = views.first.flatMap({ catalog[$0] }) else { return }
            guard canExpand(view) else {
                self.obstacle = view
                return
            }
            self.expanded.append(view.key)
        }
    }
}
