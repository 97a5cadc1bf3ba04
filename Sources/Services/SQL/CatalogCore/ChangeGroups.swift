internal import JobsCore

extension StoredObject {
    /// Whether the object has an old definition, although others that change together with it may have their new ones.
    var lagsBehindGroup: Bool { self.changeGroup != nil && (self.awaitsEdit || self.isBeingReplaced) }

    fileprivate var isBeingReplaced: Bool {
        guard let current else { return self.deferred != nil }
        return current.isOutdated || self.pending?.isRequested == true
    }
}

/// The detection of statements that read both sides of an unfinished deployment.
extension CatalogState {
    /// Returns the new ``StoredObject/changeGroup`` of the objects whose meaning a deployment is about to change.
    func changeGroups(after deployment: Deployment) -> [ObjectKey: Int?] {
        let changed: [ObjectKey] = deployment.steps.filter { step in
            switch step.action {
            case .keep: false
            case .alter: self.lagging.contains(step.key)
            case .define(let definition): definition.text != self[step.key]?.definition.text
            case .create, .defineLater, .rebuild: true
            }
        }.map(\.key)
        let keys = Set<ObjectKey>(changed + deployment.postponedEdits)
        // A repeated file continues its unfinished group, some of whose objects have no step any more.
        let unfinished: Int? = keys.compactMap { self[$0] }
            .filter { $0.lagsBehindGroup || self.hasPostponedEdits(besides: $0) }.compactMap(\.changeGroup).min()
        if keys.count > 1 || unfinished != nil {
            return Dictionary(keys.map { ($0, unfinished ?? Int(clamping: self.version)) }) { $1 }
        }
        // A view that is rebuilt alone does not lag behind its earlier group.
        return Dictionary(keys.filter { self[$0]?.current != nil }.map { ($0, nil) }) { $1 }
    }

    /// Returns whether a file has yet to reach the definition of another object in the group of a view.
    func hasPostponedEdits(besides view: StoredObject) -> Bool {
        self.lagging.contains { key in
            key != view.key && self[key].map { $0.awaitsEdit && $0.changeGroup == view.changeGroup } == true
        }
    }

    /// Returns the views that a deployment rebuilds, and whose rows already combine two sets of definitions.
    func viewsWithMixedRows(rebuiltBy deployment: Deployment) -> [ObjectKey] {
        deployment.steps.filter { step in
            guard case .rebuild = step.action else { return false }
            return self.warningOfMixedDefinitions(in: [step.key]) != nil
        }.map(\.key)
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
        if self.hasPostponedEdits(besides: view) { return true }
        return !self.lagging.isEmpty
            && !self.lagging.isSubset(of: self.dependents(of: view.key).map(\.key) + [view.key])
    }

    /// Returns a warning if the definitions that a new job keeps may not suit each other or the rows that it reads.
    package func warningOfMixedDefinitions(copiedInto source: [UInt8], now: Int64) -> String? {
        let job = PinnedObjects(in: source)
        let text: String = String(decoding: source.prefix(job.programLength), as: UTF8.self).lowercased()
        // A job has copies of the objects with its names in all schemas, but can use only the schemas that it names.
        let named: [StoredObject] = job.catalog.objects.filter {
            $0.schema == "public" || text.contains($0.schema.lowercased())
        }
        let copies: [StoredObject] = job.catalog.expansion(of: named.map(\.key)).compactMap { job.catalog[$0] }
        let advice: String = "; the job keeps the definitions that it was submitted with"
        if let warning = self.warningOfMixedDefinitions(in: copies.map(\.key)) { return warning + advice }
        for view in copies.compactMap({ self[$0.key] }) where view.current != nil {
            let own = view.warnings(in: self, nil, now: now).first { $0.kind == .changedDefinitions }
            if let notice = own?.notice(about: view) { return notice }
        }
        // The deployment may have ended since the copies were made.
        guard copies.contains(where: { $0.kind == .materializedView }),
            let old = copies.first(where: { copy in
                guard copy.kind == .view, let stored = self[copy.key], stored.changeGroup != nil else { return false }
                return stored.definition.text != copy.definition.text
            })
        else { return nil }
        return "the result may combine old and new definitions, because \(old.title) has changed" + advice
    }

    /// Returns a warning if a statement that names these objects reads old and new definitions of one deployment.
    package func warningOfMixedDefinitions(in keys: some Sequence<ObjectKey>) -> String? {
        guard !self.lagging.isEmpty else { return nil }
        let read: [StoredObject] = Self.closure(of: Array(keys)) { key in
            // A materialized view has its own warning if its old rows follow a new input.
            guard let object = self[key], object.current == nil || object.changeGroup == nil || !object.isBeingReplaced
            else { return [] }
            return object.definition.dependencies.map(\.key)
        }.sorted().compactMap { self[$0] }
        let changed = Dictionary(
            grouping: read.filter { !$0.lagsBehindGroup || $0.current?.isAheadOfGroup == true },
            by: \.changeGroup
        )
        for old in read where old.lagsBehindGroup {
            guard let new = changed[old.changeGroup]?.first(where: { $0.key != old.key }) else { continue }
            let advice: String = old.awaitsEdit ? "; if their file has failed, correct it and run it again" : ""
            return "the result may combine old and new definitions, because \(new.title) has changed and "
                + "\(old.title) has not been replaced yet\(advice)"
        }
        // The health of a batch view shows this only after its reader has loaded the same catalog.
        return read.first { $0.lagsBehindGroup && $0.freshness == nil && $0.current?.followsNewInput == true }.map {
            "the result may combine old and new definitions, because \($0.title) has not been rebuilt yet"
        }
    }
}
