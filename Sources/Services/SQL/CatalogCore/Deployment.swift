package import Columns

/// The changes that one definition makes to an object and to everything that depends on it.
///
/// Source: docs/decisions/0180-a-change-keeps-the-state-whose-meaning-is-unchanged.md
package struct Deployment: Sendable {
    package enum Action: Sendable {
        case keep
        case create(StoredObject)
        /// Replaces the definition of a table, a plain view or a function.
        case define(Definition)
        case defineLater(DeferredDefinition)
        /// Gives the generation with the same ID another definition, script and options, with which it keeps its rows.
        case alter(Generation)
        case rebuild(Generation)
    }

    package struct Step: Sendable {
        package let key: ObjectKey
        package let action: Action
        package let reason: String

        package init(_ key: ObjectKey, _ action: Action, because reason: String = "") {
            (self.key, self.action, self.reason) = (key, action, reason)
        }
    }

    /// The step of the defined object, followed by those of the views that change with it, each after its inputs.
    package var steps: [Step]

    /// The views whose definitions in the running file belong to this change, but will run as separate statements.
    package var postponedEdits: [ObjectKey] = []

    /// The objects that receive the definitions which the user has written for them.
    package var appliedEdits: [ObjectKey] = []

    package init(_ steps: [Step]) { self.steps = steps }
}

extension Generation {
    private func flag(_ name: String) -> Bool { self.notes[name] != nil }

    /// The IDs of the pending generations of other views that must become current before this one starts.
    package var awaited: [String] {
        get { self.notes["awaited"]?.split(separator: " ").map { String($0) } ?? [] }
        set { self.notes["awaited"] = newValue.isEmpty ? nil : newValue.joined(separator: " ") }
    }

    /// Whether the script or the parallelism has changed since the generation was created.
    package var isRevised: Bool {
        get { self.flag("revised") }
        set { self.notes["revised"] = newValue ? "" : nil }
    }

    /// Whether the script has definitions that the catalog has replaced with ones of another meaning.
    package var isOutdated: Bool {
        get { self.flag("outdated") }
        set { self.notes["outdated"] = newValue ? "" : nil }
    }

    /// A hash of the bounded tables that a stream reads once, which is empty if it is unknown and nil if there are none.
    package var lookupDigest: String? {
        get { self.notes["lookups"] }
        set { self.notes["lookups"] = newValue }
    }

    /// Whether the stream relies on rows only being appended to a view that has since been repaired.
    package var hasRepairedInput: Bool {
        get { self.flag("repaired-input") }
        set { self.notes["repaired-input"] = newValue ? "" : nil }
    }

    /// The note on a generation of a batch view that has read an address which a table no longer has.
    package static let oldAddressNote = "old-address"

    /// Whether the first generation of a view has failed, and is about to be discarded together with it.
    package var hasFailed: Bool { self.flag("failed-at") }

    /// Whether a definition has started the generation, and not a refresh.
    package var isRequested: Bool {
        get { self.flag("requested") }
        set { self.notes["requested"] = newValue ? "" : nil }
    }

    /// The comment that makes the script differ, and its job restart, each time that a secret has changed an address.
    private var addressComment: String? { self.notes["addresses"].map { "\n-- weir:addresses \($0)\n" } }

    /// Sets the script, and adds that comment to it.
    mutating func setScript(_ script: String) {
        guard let comment = self.addressComment else { return self.script = script }
        var bytes = Array(script.utf8)
        bytes.insert(contentsOf: comment.utf8, at: PinnedObjects(in: bytes).programLength)
        self.script = String(decoding: bytes, as: UTF8.self)
    }

    fileprivate mutating func restart(ifUsing secret: String) {
        guard self.isStreaming, PinnedObjects(in: Array(self.script.utf8)).secrets.contains(secret) else { return }
        let plain = self.addressComment.map { self.script.replacing($0, with: "") } ?? self.script
        let count = self.notes["addresses"].flatMap { Int($0) } ?? 0
        (self.notes["addresses"], self.isRevised) = ("\(count &+ 1)", true)
        self.setScript(plain)
    }

    fileprivate mutating func adopt(_ other: Generation) {
        if self.script != other.script || self.options.parallelism != other.options.parallelism {
            self.isRevised = true
        }
        (self.script, self.definition, self.options) = (other.script, other.definition, other.options)
        (self.capture, self.isOutdated) = (other.capture, false)
    }
}

extension CatalogState {
    /// Applies a deployment that was planned in the state `base`, unless anything that it involves has changed since.
    package mutating func apply(_ deployment: Deployment, plannedIn base: CatalogState) throws(QueryError) {
        guard let root = deployment.steps.first?.key else { return }
        var future = base
        for step in deployment.steps { future.perform(step, outdates: false) }
        let (readers, planned) = (self.dependents, base.dependents)
        let changed = Self.closure(of: deployment.steps.map(\.key)) { (readers[$0] ?? []) + (planned[$0] ?? []) }
        for key in Self.closure(of: Array(changed), { future[$0]?.requirements ?? [] }) {
            let (own, old) = (self[key], base[key])
            guard self.contains(key) == base.contains(key), own?.oid == old?.oid, own?.definition == old?.definition,
                own?.replacement?.id == old?.replacement?.id, own?.current?.script == old?.current?.script,
                own?.deferred == old?.deferred
            else { throw Self.outdated }
        }
        // Statements that run at the same time must not create a capture each.
        if self.version != base.version, case let known = Set(base.captureNames),
            !known.isSuperset(of: future.captureNames), !known.isSuperset(of: self.captureNames)
        {
            throw Self.outdated
        }
        if self[root] == nil { try self.checkLimits(root, bytes: 0, limit: 0) }
        // The edits of views that do not wait for the root remain if its rebuild fails, and its readers must know that.
        let above: Set<ObjectKey> = Self.closure(of: [root]) { planned[$0] ?? [] }
        let hasOtherEdits: Bool = deployment.steps.contains { base.contains($0.key) && !above.contains($0.key) }
        let groups: [ObjectKey: Int?] = self.changeGroups(after: deployment)
        for (key, group) in groups { self[key]?.join(group) }
        for step in deployment.steps {
            let isLate: Bool = self[step.key]?.awaitsEdit == true
            self.perform(step, outdates: step.key != root || hasOtherEdits || isLate)
        }
        for key in deployment.appliedEdits where self[key]?.awaitsEdit == true { self[key]?.awaitsEdit = false }
        for key in deployment.postponedEdits { self[key]?.awaitsEdit = true }
        for (key, group) in groups { self[key]?.changeGroup = group }
        self.publishFinishedGroups()
    }

    /// Restarts the streaming views and the captures that use a secret from their checkpoints.
    package mutating func restartViews(using secret: String) {
        for var view in self.materializedViews {
            view.current?.restart(ifUsing: secret)
            view.pending?.restart(ifUsing: secret)
            if view != self[view.key] { self[view.key] = view }
        }
    }

    /// Performs a step as if its generation had been built at once.
    package mutating func assume(_ step: Deployment.Step) {
        self.perform(step, outdates: false)
        if let pending = self[step.key]?.replacement { self.promote(pending.id, of: step.key) }
        if case .defineLater = step.action { self[step.key]?.adoptDeferredDefinition() }
    }

    /// Performs a step; `outdates` is true if the catalog no longer suits the current rows of a rebuilt view.
    private mutating func perform(_ step: Deployment.Step, outdates: Bool) {
        if case .create(var object) = step.action {
            (object.oid, self.nextOID) = (self.nextOID, self.nextOID + 1)
            return self[step.key] = object
        }
        guard var object = self[step.key] else { return }
        switch step.action {
        case .keep, .create: return
        case .define(let definition): (object.definition, object.deferred) = (definition, nil)
        case .defineLater(let deferred): object.deferred = deferred
        case .alter(let generation) where generation.id == object.replacement?.id: object.pending?.adopt(generation)
        case .alter(let generation):
            // An unfinished replacement is no longer wanted, whereas a refresh continues.
            if object.replacement != nil { object.pending = nil }
            if object.current?.isOutdated == true { object.failure = nil }
            object.current?.adopt(generation)
            object.pending?.adopt(generation)
        case .rebuild(let generation):
            object.pending = generation
            object.pending?.isRequested = true
            object.pending?.createdAt = max(generation.createdAt, object.current.map { $0.createdAt + 1 } ?? 0)
            if outdates { object.current?.isOutdated = true }
        }
        object.definition = (object.current ?? object.pending)?.definition ?? object.definition
        if let earlier = self[step.key]?.pending?.id, earlier != object.pending?.id {
            self.dropDefinitions(awaiting: earlier)
        }
        if object != self[step.key] { self[step.key] = object }
    }
}
