package import Columns

/// The action of a `CREATE` statement whose name is in use.
package enum CreationMode: Sendable, CaseIterable { case fail, replace, skip }

/// The rules of `CREATE` and `DROP`.
///
/// They keep three invariants: every dependency exists and has the columns that its dependents know, there are no
/// cycles, and every definition that a materialized view has copied into its script is unchanged.
extension CatalogState {
    package static let objectLimit = 10_000
    package static let definitionBytesLimit = 256 << 10
    package static let secretBytesLimit = 64 << 10
    package static let nameBytesLimit = 255
    private static let listedLimit = 5

    /// The error of a statement that must be bound again.
    package static let outdated = QueryError(
        "concurrent-change",
        "another statement has changed an object that this one uses",
        help: "run the statement again"
    )

    /// Adds or replaces an object, whose statement was bound in the state `base`.
    ///
    /// A materialized view must have a pending generation. An identical definition changes nothing.
    package mutating func create(
        _ new: StoredObject,
        _ mode: CreationMode,
        boundIn base: CatalogState
    ) throws(QueryError) {
        guard try self.needsCreation(new.kind, new.key, mode, text: new.definition.text) else { return }
        try self.checkLimits(new.key, bytes: new.definition.text.utf8.count, limit: Self.definitionBytesLimit)
        try self.checkRequirements(of: new, boundIn: base)
        guard var object = self[new.key] else {
            var added = new
            added.oid = self.nextOID
            self[new.key] = added
            self.nextOID += 1
            return
        }
        guard (object.pending?.definition ?? object.definition) != new.definition else { return }
        try self.checkReplacement(of: object, with: new)
        if object.current == nil { object.definition = new.definition }
        object.pending = object.current?.definition == new.definition ? nil : new.pending
        self[new.key] = object
    }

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
        return removed
    }

    private var dependents: [ObjectKey: [ObjectKey]] {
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

    private func checkLimits(_ key: ObjectKey, bytes: Int, limit: Int) throws(QueryError) {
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

    private func checkRequirements(of new: StoredObject, boundIn base: CatalogState) throws(QueryError) {
        for key in base.expansion(of: new.requirements) {
            guard self.contains(key), self[key]?.definition == base[key]?.definition else { throw Self.outdated }
        }
        guard !Self.closure(of: new.requirements, { self[$0]?.requirements ?? [] }).contains(new.key) else {
            throw QueryError("invalid-definition", "\(new.title) would depend on itself", help: "give it another name")
        }
        for case let used? in new.requirements.map({ self[$0] }) where used.kind == .materializedView {
            guard used.current != nil, used.pending?.definition.keepsColumns(of: used.definition) != false else {
                throw QueryError("not-ready", "\(used.title) is being built", help: "wait until it is ready")
            }
        }
    }

    private func checkReplacement(of old: StoredObject, with new: StoredObject) throws(QueryError) {
        let dependents = self.dependents
        guard let direct = dependents[old.key] else { return }
        let isMaterialized = { (key: ObjectKey) in self[key]?.kind == .materializedView }
        let views = Self.closure(of: direct) { isMaterialized($0) ? [] : dependents[$0] ?? [] }.filter(isMaterialized)
        guard old.kind == .materializedView || views.isEmpty else {
            throw QueryError(
                "dependent-objects",
                "cannot replace \(old.title): \(self.list(views)) would keep the old definition",
                help: "create it under a new name, and then replace the materialized view"
            )
        }
        let (before, after, isFunction) = (old.definition, new.definition, old.kind == .function)
        guard isFunction ? after.fields.map(\.type) == before.fields.map(\.type) : after.keepsColumns(of: before) else {
            throw QueryError(
                "dependent-objects",
                "cannot change the \(isFunction ? "types" : "columns") of \(old.title): it is needed by "
                    + self.list(Set(direct)),
                help: (isFunction ? "" : "add new columns only at the end, or ") + "drop the dependent objects first"
            )
        }
    }
}
