package import Columns

/// The action of a `CREATE` statement whose name is in use.
package enum CreationMode: Sendable, CaseIterable { case fail, replace, skip }

/// The rules of `CREATE` and `DROP`.
///
/// They keep two invariants: every dependency exists, and there are no cycles.
extension CatalogState {
    package static let objectLimit = 10_000
    package static let definitionBytesLimit = 256 << 10
    package static let secretBytesLimit = 64 << 10
    package static let nameBytesLimit = 255

    /// The length of the longest chain of materialized views that read each other.
    package static let layerLimit = 16
    private static let listedLimit = 5

    /// The error of a statement that must be bound again.
    package static let outdated = QueryError(
        "concurrent-change",
        "another statement has changed an object that this one uses",
        help: "run the statement again"
    )

    /// Returns whether a `CREATE` statement has work to do, and throws if its name cannot be used.
    package func needsCreation(
        _ kind: StoredObject.Kind,
        _ key: ObjectKey,
        _ mode: CreationMode,
        text: String
    ) throws(QueryError) -> Bool {
        guard let old = self[key] else { return true }
        // A client that has lost its connection repeats its statement to wait for the view again.
        if mode == .skip || mode == .fail && old.current == nil && old.pending?.definition.text == text { return false }
        if mode == .replace, old.kind == kind { return true }
        let help = old.kind == kind && kind != .schema ? "use CREATE OR REPLACE" : "drop it first"
        let code = mode == .replace ? "wrong-object-type" : "duplicate-\(key.namespace.rawValue)"
        throw QueryError(code, "\(old.title) already exists", help: help + ", or choose another name")
    }

    package mutating func createSecret(_ name: String, value: String, _ mode: CreationMode) throws(QueryError) {
        let key = ObjectKey(.secret, name)
        guard !self.contains(key) || mode == .replace else {
            if mode == .skip { return }
            throw QueryError("duplicate-secret", "the secret '\(name)' already exists", help: "use CREATE OR REPLACE")
        }
        try self.checkLimits(key, bytes: value.utf8.count, limit: Self.secretBytesLimit)
        self.secrets[key.name] = value
        self.changed.insert(key)
    }

    /// Removes objects and secrets that exist, and returns the dependents that were removed with them.
    @discardableResult
    package mutating func drop(_ keys: [ObjectKey], cascades: Bool) throws(QueryError) -> [StoredObject] {
        let dependents = self.dependents
        let all = Self.closure(of: keys) { dependents[$0] ?? [] }
        let others = all.subtracting(keys)
        if !cascades, let used = keys.first(where: { dependents[$0]?.contains(where: others.contains) == true }) {
            throw QueryError(
                "dependent-objects",
                "cannot drop \(self[used]?.title ?? "the secret '\(used.name)'"): it is needed by "
                    + self.list(others.intersection(dependents[used] ?? [])),
                help: "drop the dependent objects first, or add CASCADE"
            )
        }
        let removed = others.sorted().compactMap { self[$0] }
        for key in all {
            self[key] = nil
            if key.namespace == .secret { self.secrets[key.name] = nil }
        }
        self.publishFinishedGroups()
        return removed
    }

    var dependents: [ObjectKey: [ObjectKey]] {
        var dependents: [ObjectKey: [ObjectKey]] = [:]
        for object in self.unordered {
            for key in object.requirements { dependents[key, default: []].append(object.key) }
        }
        return dependents
    }

    private func list(_ keys: Set<ObjectKey>) -> String {
        keys.sorted().prefix(Self.listedLimit).compactMap { self[$0]?.title }.joined(separator: ", ")
            + (keys.count > Self.listedLimit ? " and \(keys.count - Self.listedLimit) more" : "")
    }

    func checkLimits(_ key: ObjectKey, bytes: Int, limit: Int) throws(QueryError) {
        guard (1...Self.nameBytesLimit).contains(key.name.utf8.count) else {
            throw QueryError("limit-exceeded", "a stored name must have from 1 to \(Self.nameBytesLimit) bytes")
        }
        guard bytes <= limit else {
            let message = "the definition of '\(key.name)' is longer than \(limit >> 10) KiB"
            throw QueryError("limit-exceeded", message, help: "put its data in a file")
        }
        guard self.count < Self.objectLimit || self.contains(key) else {
            let message = "the catalog already has \(Self.objectLimit) objects"
            throw QueryError("limit-exceeded", message, help: "drop the ones that are no longer needed")
        }
    }

    /// Throws if an object would be a part of a cycle, would have too many layers below it, or reads an unfinished view.
    package func checkRequirements(of new: StoredObject) throws(QueryError) {
        try self.checkLimits(new.key, bytes: new.definition.text.utf8.count, limit: Self.definitionBytesLimit)
        if let path = self.path(from: new.requirements, to: new.key) {
            let names = ([new.key] + path).map(\.name).joined(separator: " -> ")
            throw QueryError(
                "invalid-definition",
                "\(new.title) would depend on itself: \(names)",
                help: "give it another name"
            )
        }
        var future = self
        future[new.key] = new
        var depths: [ObjectKey: Int] = [:]
        for object in future.ordered(
            Self.closure(of: self.dependents(of: new.key).map(\.key) + [new.key]) { future[$0]?.requirements ?? [] }
        ) {
            let depth =
                (object.requirements.compactMap { depths[$0] }.max() ?? 0) + (object.kind == .materializedView ? 1 : 0)
            guard depth <= Self.layerLimit else {
                let message =
                    "\(object.title) would be built on more than \(Self.layerLimit - 1) layers of materialized views"
                throw QueryError("limit-exceeded", message, help: "make some of them plain views")
            }
            depths[object.key] = depth
        }
        for case let used? in new.requirements.map({ self[$0] }) where used.kind == .materializedView {
            guard used.current != nil, used.pending?.definition.keepsColumns(of: used.definition) != false else {
                throw QueryError("not-ready", "\(used.title) is being built", help: "wait until it is ready")
            }
        }
    }

    /// Returns a shortest chain of requirements that starts with one of the keys and ends with the goal.
    private func path(from keys: [ObjectKey], to goal: ObjectKey) -> [ObjectKey]? {
        var (paths, seen) = (ArraySlice(keys.map { [$0] }), Set(keys))
        while let path = paths.popFirst(), let last = path.last {
            if last == goal { return path }
            paths += (self[last]?.requirements ?? []).filter { seen.insert($0).inserted }.map { path + [$0] }
        }
        return nil
    }

    /// Returns the objects that need an object, directly or not, each after those that it needs.
    package func dependents(of key: ObjectKey) -> [StoredObject] {
        guard self.contains(key) else { return [] }
        let dependents = self.dependents
        return self.ordered(Self.closure(of: dependents[key] ?? []) { dependents[$0] ?? [] })
    }

    /// Returns the objects that an object needs, directly or not, each after those that it needs.
    package func ancestors(of object: StoredObject) -> [StoredObject] {
        self.ordered(Self.closure(of: object.requirements) { self[$0]?.requirements ?? [] })
    }

    /// Returns the objects with the given keys, each after those among them that it needs.
    package func ordered(_ keys: Set<ObjectKey>) -> [StoredObject] {
        var (seen, result) = (Set<ObjectKey>(), [StoredObject]())
        var pending: [(key: ObjectKey, isExpanded: Bool)] = keys.sorted(by: >).map { ($0, false) }
        while let (key, isExpanded) = pending.popLast() {
            guard let object = self[key] else { continue }
            if isExpanded {
                result.append(object)
            } else if seen.insert(key).inserted {
                pending += [(key, true)] + object.requirements.filter(keys.contains).map { ($0, false) }
            }
        }
        return result
    }
}
