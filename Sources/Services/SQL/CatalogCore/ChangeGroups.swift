extension StoredObject {
    /// Whether the object has an old definition, although others that change together with it may have their new ones.
    var lagsBehindGroup: Bool {
        guard self.changeGroup != nil else { return false }
        guard let current else { return self.deferred != nil }
        return current.isOutdated || self.pending?.isRequested == true
    }
}

/// The detection of statements that read both sides of an unfinished deployment.
extension CatalogState {
    /// Returns the new ``StoredObject/changeGroup`` of the objects whose meaning a deployment is about to change.
    func changeGroups(after deployment: Deployment) -> [ObjectKey: Int?] {
        let keys: [ObjectKey] = deployment.steps.filter { step in
            switch step.action {
            case .keep: false
            case .alter: self.lagging.contains(step.key)
            case .define(let definition): definition.text != self[step.key]?.definition.text
            case .create, .defineLater, .rebuild: true
            }
        }.map(\.key)
        // A repeated file continues its unfinished group, some of whose objects have no step any more.
        let unfinished: Int? = keys.filter(self.lagging.contains).compactMap { self[$0]?.changeGroup }.min()
        if keys.count > 1 || unfinished != nil {
            return Dictionary(keys.map { ($0, unfinished ?? Int(clamping: self.version)) }) { $1 }
        }
        // A view that is rebuilt alone does not lag behind its earlier group.
        return Dictionary(keys.filter { self[$0]?.current != nil }.map { ($0, nil) }) { $1 }
    }

    /// Returns whether a view lags behind an object of its group that is not one of its inputs.
    func hasChangedSibling(of view: StoredObject) -> Bool {
        guard view.lagsBehindGroup else { return false }
        let inputs: Set<ObjectKey> = Self.closure(of: view.requirements) { self[$0]?.requirements ?? [] }
        return self.unordered.contains {
            $0.changeGroup == view.changeGroup && !$0.lagsBehindGroup && !inputs.contains($0.key)
        }
    }

    /// Returns whether the readers of a view that is about to be replaced may have combined two sets of definitions.
    func mayHaveMixedReaders(of view: StoredObject) -> Bool {
        guard view.current != nil, view.pending?.isRequested == true else { return false }
        if view.current?.followsNewInput == true || self.hasChangedSibling(of: view) { return true }
        return !self.lagging.isEmpty
            && !self.lagging.isSubset(of: self.dependents(of: view.key).map(\.key) + [view.key])
    }

    /// Returns a warning if a statement that names these objects reads old and new definitions of one deployment.
    package func warningOfMixedDefinitions(in keys: some Sequence<ObjectKey>) -> String? {
        guard !self.lagging.isEmpty else { return nil }
        let read: [StoredObject] = Self.closure(of: Array(keys)) { key in
            // A materialized view has its own warning if its old rows follow a new input.
            guard let object = self[key], object.current == nil || !object.lagsBehindGroup else { return [] }
            return object.definition.dependencies.map(\.key)
        }.sorted().compactMap { self[$0] }
        let changed = Dictionary(
            grouping: read.filter { !$0.lagsBehindGroup || $0.current?.isAheadOfGroup == true },
            by: \.changeGroup
        )
        for old in read where old.lagsBehindGroup {
            guard let new = changed[old.changeGroup]?.first(where: { $0.key != old.key }) else { continue }
            return "the result may combine old and new definitions, because \(new.title) has changed and "
                + "\(old.title) has not been replaced yet"
        }
        return nil
    }
}
