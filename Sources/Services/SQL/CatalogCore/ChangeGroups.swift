extension StoredObject {
    /// Whether the object has an old definition, although others that change together with it may have their new ones.
    var lagsBehindGroup: Bool { self.changeGroup != nil && (self.awaitsEdit || self.isBeingReplaced) }

    package var hasChangedWithOthers: Bool { self.changeGroup != nil }

    private var isBeingReplaced: Bool {
        guard let current else { return self.deferred != nil }
        return current.isOutdated || self.pending?.isRequested == true
    }

    /// Whether the object lags behind its group until a statement defines it again.
    var isStalled: Bool { self.awaitsEdit || self.current?.isOutdated == true && self.pending?.isRequested != true }

    /// Keeps the present version for readers, before a deployment changes the object.
    mutating func join(_ group: Int?) {
        // An earlier release has not kept the version from before the object's unfinished deployment.
        guard self.earlier == nil, !self.lagsBehindGroup else { return }
        if group != self.changeGroup { self.rebuilds = nil }
        guard group != nil, self.kind != .materializedView || self.current != nil else { return }
        self.earlier = EarlierVersion(definition: self.definition)
    }
}

/// The groups of objects that a deployment changes, and that readers see change at the same moment.
///
/// Source: docs/decisions/0180-a-change-keeps-the-state-whose-meaning-is-unchanged.md
extension CatalogState {
    /// Returns the new ``StoredObject/changeGroup`` of the objects whose meaning a deployment is about to change.
    func changeGroups(after deployment: Deployment) -> [ObjectKey: Int?] {
        let changed: [ObjectKey] = deployment.steps.filter { step in
            switch step.action {
            case .keep: false
            case .alter: self.lagging.contains(step.key)
            case .define(let definition): definition != self[step.key]?.definition
            case .create, .defineLater, .rebuild: true
            }
        }.map(\.key)
        let keys = Set<ObjectKey>(changed + deployment.postponedEdits)
        // A repeated file continues its unfinished group, some of whose objects have no step any more.
        let members: Set<ObjectKey> = self.lagging.union(self.unpublished)
        let unfinished = Set<Int>(keys.intersection(members).compactMap { self[$0]?.changeGroup })
        if keys.count > 1 || !unfinished.isEmpty {
            let others = members.filter { self[$0]?.changeGroup.map(unfinished.contains) == true }
            return Dictionary(keys.union(others).map { ($0, unfinished.min() ?? Int(clamping: self.version)) }) { $1 }
        }
        // A view that is rebuilt alone does not lag behind its earlier group.
        return Dictionary(keys.filter { self[$0]?.current != nil }.map { ($0, nil) }) { $1 }
    }

    /// Returns the objects for which the group of an object is waiting.
    package func lagging(inGroupOf object: StoredObject) -> [StoredObject] {
        self.lagging.sorted().compactMap { self[$0] }.filter { $0.changeGroup == object.changeGroup }
    }

    mutating func publishFinishedGroups() {
        guard !self.unpublished.isEmpty else { return }
        let unfinished = Set<Int?>(self.lagging.map { self[$0]?.changeGroup })
        for key in self.unpublished where !unfinished.contains(self[key]?.changeGroup) { self[key]?.earlier = nil }
    }

    /// The catalog as queries and running jobs see it, in which the objects of unfinished groups have not changed yet.
    package var published: CatalogState {
        guard !self.unpublished.isEmpty else { return self }
        var copy: CatalogState = self
        let groups = Dictionary(grouping: self.lagging.sorted().compactMap { self[$0] }, by: \.changeGroup)
        for case (let group?, let objects) in groups where objects.allSatisfy({ $0.pending?.isRequested != true }) {
            copy.stalled[group] = objects.first?.title
        }
        for key in self.unpublished {
            // A node of an earlier release may have finished the group.
            guard var object = self[key], let earlier = object.earlier, groups[object.changeGroup] != nil else {
                continue
            }
            // A reader may receive the rows of that generation before the catalog that publishes them.
            if let next = object.pending, next.isRequested, object.rebuilds == nil {
                object.rebuilds = next.createdAt...next.createdAt
            }
            object.current = earlier.generation ?? object.current
            object.current?.isOutdated = false
            object.definition = object.current?.definition ?? earlier.definition
            (object.pending, object.deferred, object.failure, object.earlier) = (nil, nil, nil, nil)
            (object.awaitsEdit, object.isEarlier) = (false, true)
            copy[key] = object
        }
        return copy
    }
}
