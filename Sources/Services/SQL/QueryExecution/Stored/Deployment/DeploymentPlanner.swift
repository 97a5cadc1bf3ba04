internal import CatalogCore
package import Columns
internal import JobsCore
internal import SQLBinder
internal import SQLSyntax

/// The decision which views keep their state and which are rebuilt, when one definition changes.
///
/// Each dependent is bound again in the catalog as it will be, so that a change that breaks it or costs it its history
/// is refused before anything is stored.
struct DeploymentPlanner: StatementComponent {
    private let builder: DefinitionBuilder
    private let base: CatalogState
    private let keepsSnapshot: Bool
    private var future: CatalogState
    private var later = LaterDefinitions()
    private(set) var deployment = Deployment([])

    /// The warnings about the defined object.
    private(set) var warnings: [String] = []

    /// The objects whose earlier columns are no longer their first ones.
    private var reshaped: Set<ObjectKey> = []

    /// The ID of the generation that each rebuilt view is waiting for.
    private var rebuilt: [ObjectKey: String] = [:]
    var request: StatementRequest { self.builder.request }

    private static let breaksDependent: String = "dependent-objects"

    /// Plans a definition; `rebuilding` is the reason for rebuilding it even if its meaning is unchanged.
    init(
        _ bound: DefinitionBuilder.Bound,
        in base: CatalogState,
        rebuilding: String?,
        keepsSnapshot: Bool,
        _ builder: DefinitionBuilder
    ) throws(QueryError) {
        (self.builder, self.base, self.future, self.keepsSnapshot) = (builder, base, base, keepsSnapshot)
        try base.checkRequirements(of: bound.object)
        guard let old = base[bound.object.key] else {
            self.deployment = Deployment([try self.creation(of: bound)])
            return
        }
        let first = try self.step(from: old, to: bound, rebuilding: rebuilding, cause: nil)
        self.add(first)
        self.later = self.session.server?.laterDefinitions.resolved(builder) ?? LaterDefinitions()
        if case .keep = first.action, self.rebuilt.isEmpty {
            // A file that reverts a failed one may reach the view that has changed only later.
            if old.awaitsEdit { _ = self.postponeEdits(after: old) }
            try self.planDependents(of: old, edits: [:], onlyCompletes: true)
        } else if !self.planWithEdits(after: old) {
            try self.planDependents(of: old, edits: [:])
        }
    }

    /// Plans the adjacent edits of related views too, so that no view is built from two versions of a file.
    private mutating func planWithEdits(after root: StoredObject) -> Bool {
        var attempt: Self = self
        guard let edits = self.postponeEdits(after: root) else { return false }
        do { try attempt.planDependents(of: root, edits: edits) } catch {
            self.warnings.append(
                "the later definitions of the file cannot change together with \(root.title), "
                    + "and run one at a time: \(error.message)"
            )
            return false
        }
        self = attempt
        return true
    }

    /// Records the related edits that follow `root` in its file, and returns all adjacent ones if they can join it.
    private mutating func postponeEdits(after root: StoredObject) -> [ObjectKey: LaterDefinitions.Edit]? {
        var edits: [ObjectKey: LaterDefinitions.Edit] = self.later.adjacentEdits(in: self.base, self.builder)
        edits[root.key] = nil
        guard !edits.isEmpty, (try? self.builder.server.views.supportsLayers()) == true else { return nil }
        let inputs: [StoredObject] = self.future.ancestors(of: self.future[root.key] ?? root)
        let below: [ObjectKey] = (inputs + self.base.ancestors(of: root)).map(\.key).filter { edits[$0] != nil }
        let related: Set<ObjectKey> = DependentQueue(after: root, in: self.base, edits: edits).waiting
        self.deployment.postponedEdits = related.union(below).filter { edits[$0] != nil }.sorted()
        // The root has been planned with the stored definitions of its inputs, so it cannot join their edits.
        return below.isEmpty ? edits : nil
    }

    /// Plans the views above `root`; with `onlyCompletes`, only from the first rebuild that an earlier statement has left.
    private mutating func planDependents(
        of root: StoredObject,
        edits: [ObjectKey: LaterDefinitions.Edit],
        onlyCompletes: Bool = false
    ) throws(QueryError) {
        var queue = DependentQueue(after: root, in: self.base, edits: edits)
        while let entry = queue.next() {
            guard !self.cancellation.isCancelled else { throw .cancelled }
            if let edit = entry.edit {
                self.add(try self.step(of: entry.old, to: edit, after: entry.cause, before: queue.waiting))
                self.deployment.appliedEdits.append(entry.old.key)
                self.deployment.postponedEdits.removeAll { $0 == entry.old.key }
                continue
            }
            if onlyCompletes, self.rebuilt.isEmpty, !self.completesRebuild(of: entry.old) { continue }
            do { self.add(try self.step(ofDependent: entry.old, after: entry.cause)) } catch {
                guard error.code == Self.breaksDependent,
                    let edit = try self.later.edit(of: entry.old, in: self.base, self.builder),
                    try self.builder.server.views.supportsLayers()
                else { throw error }
                queue.retry(entry, with: edit)
            }
        }
    }

    /// Leaves an unfinished rebuild to a later statement of the file, which may correct the cause of its failure.
    private func completesRebuild(of view: StoredObject) -> Bool {
        view.current?.isOutdated == true
            && self.later.keys.isDisjoint(with: self.base.ancestors(of: view).map(\.key) + [view.key])
    }

    private mutating func add(_ step: Deployment.Step) {
        self.deployment.steps.append(step)
        self.future.assume(step)
        guard let old = self.base[step.key], let new = self.future[step.key] else {
            self.rebuilt[step.key] = self.future[step.key]?.current?.id
            return
        }
        if old.kind == .function
            ? new.definition.fields != old.definition.fields : !new.definition.keepsColumns(of: old.definition)
        {
            self.reshaped.insert(step.key)
        }
        if let id = new.current?.id, id != old.current?.id { self.rebuilt[step.key] = id }
    }

    // MARK: Dependents

    private mutating func step(
        ofDependent old: StoredObject,
        after root: StoredObject
    ) throws(QueryError) -> Deployment.Step {
        var object = old
        let planned: StoredObject = old.kind == .view ? self.future[old.key] ?? old : old
        object.definition = planned.replacement?.definition ?? planned.deferred?.definition ?? planned.definition
        let before = object.definition
        let visible = before.dependencies.map { self.reshaped.contains($0.key) ? .init($0.key, columnCount: .max) : $0 }
        guard old.kind == .materializedView || self.readsReshaped(old) else {
            return .init(old.key, .keep)
        }
        do throws(QueryError) {
            var bound = try self.builder.rebind(object, in: self.future, seeing: visible)
            let fields = try before.fields.map { field throws(QueryError) in
                if let found = bound.object.definition.fields.first(where: { $0.name == field.name }) { return found }
                throw QueryError("unknown-column", "it would lose its column '\(field.name)'")
            }
            guard old.kind == .view else { return try self.step(from: old, to: bound, rebuilding: nil, cause: root) }
            bound.object.definition.fields = fields
            return try self.step(ofPlain: old, to: bound.object.definition, after: root)
        } catch {
            guard error.cause == .query, error.code != "not-ready" else {
                throw QueryError(error.code, error.message, help: error.help, cause: error.cause)
            }
            throw QueryError(
                Self.breaksDependent,
                "cannot change \(root.title), because that would break \(old.title): \(error.message)",
                help: "change or drop '\(old.name)' first, or replace both in one file with weir sql --file, "
                    + "without SET, DROP or ALTER between them"
            )
        }
    }

    /// Changes a plain view at once if its definition also suits the views below it until they are rebuilt.
    private mutating func step(
        ofPlain old: StoredObject,
        to new: Definition,
        after root: StoredObject
    ) throws(QueryError) -> Deployment.Step {
        var new: Definition = new
        let (before, reason) = (old.definition, "\(root.title) has changed")
        let awaited: [String] = self.generations(awaitedBy: new)
        guard !awaited.isEmpty else { return .init(old.key, .define(new), because: reason) }
        guard new.text == before.text, new.fields.map(\.type) == before.fields.map(\.type) else {
            guard try self.supportsDeferral() else {
                throw QueryError("type-mismatch", "its columns would change, and some nodes run an older version")
            }
            return .init(old.key, .defineLater(DeferredDefinition(new, awaiting: awaited)), because: reason)
        }
        new.dependencies = new.dependencies.map { used in
            let earlier: Int = before.dependencies.first { $0.key == used.key }?.columnCount ?? 0
            return .init(used.key, columnCount: max(used.columnCount, earlier))
        }
        return .init(old.key, .define(new), because: reason)
    }

    private func generations(awaitedBy plain: Definition) -> [String] {
        self.future.expansion(of: plain.dependencies.map(\.key)).compactMap {
            self.rebuilt[$0] ?? self.future[$0]?.replacement?.id
        }
    }

    private func supportsDeferral() throws(QueryError) -> Bool {
        if self.session.options.offline != nil { return true }
        return try self.builder.server.views.supportsNamedLookups()
    }

    /// Returns the step to the definition that the running file has for a view, which must read none of `unplanned`.
    private mutating func step(
        of old: StoredObject,
        to edit: LaterDefinitions.Edit,
        after root: StoredObject,
        before unplanned: Set<ObjectKey>
    ) throws(QueryError) -> Deployment.Step {
        let earlier: [String] = exchange(&self.warnings, with: [])
        // The file may fail before it reaches that definition, and its user must then know that it applies.
        let notice: String = "\(old.title) takes its later definition now, because \(root.title) changes"
        defer { self.warnings = earlier + [notice] + self.warnings }
        do throws(QueryError) {
            for input in edit.newViews where !self.future.contains(input.key) {
                let bound = try self.bind(input, before: unplanned)
                // A new materialized view is removed if it fails, and a plain view would remain without it.
                let below: [StoredObject] = self.future.ancestors(of: bound.object)
                if input.kind == .view, let new = below.first(where: { $0.current != nil && self.base[$0.key] == nil })
                {
                    throw QueryError("unsupported", "\(input.title) is new, and so is its input '\(new.name)'")
                }
                self.add(try self.creation(of: bound))
            }
            let bound = try self.bind(edit.object, before: unplanned)
            if old.kind == .view { return try self.step(ofPlain: old, to: bound.object.definition, after: root) }
            return try self.step(from: old, to: bound, rebuilding: nil, cause: nil)
        } catch {
            guard error.cause == .query, error.code != "not-ready" else {
                throw QueryError(error.code, error.message, help: error.help, cause: error.cause)
            }
            let message: String = "cannot change \(root.title), because the new definition of \(old.title) is invalid"
            let help: String = "correct it, and define its other inputs before '\(root.name)'"
            throw QueryError(Self.breaksDependent, "\(message): \(error.message)", help: help)
        }
    }

    private func bind(
        _ object: StoredObject,
        before unplanned: Set<ObjectKey>
    ) throws(QueryError) -> DefinitionBuilder.Bound {
        let bound = try self.builder.rebind(object, in: self.future, seeing: nil)
        try self.future.checkRequirements(of: bound.object)
        guard let input = bound.object.requirements.first(where: unplanned.contains) else { return bound }
        throw QueryError("invalid-definition", "the file must define '\(input.name)' before '\(object.name)'")
    }

    /// Returns whether an object is a plain view below which columns have been changed, removed or moved.
    private func readsReshaped(_ view: StoredObject) -> Bool {
        view.kind == .view && self.future.expansion(of: [view.key]).contains(where: self.reshaped.contains)
    }

    // MARK: One object

    private mutating func creation(of bound: DefinitionBuilder.Bound) throws(QueryError) -> Deployment.Step {
        var object: StoredObject = bound.object
        if let candidate = try bound.builder?.candidate() {
            (object.pending, object.definition) = (candidate.generation, candidate.generation.definition)
            if !self.rebuilt.isEmpty { object.pending?.awaited = self.awaited(by: candidate.generation) }
            self.warnings += candidate.warnings
        }
        return .init(object.key, .create(object))
    }

    private mutating func step(
        from old: StoredObject,
        to bound: DefinitionBuilder.Bound,
        rebuilding: String?,
        cause: StoredObject?
    ) throws(QueryError) -> Deployment.Step {
        guard let builder = bound.builder else {
            let isSame = bound.object.definition == old.definition
            return isSame
                ? .init(old.key, .keep)
                : .init(old.key, .define(bound.object.definition), because: "its definition differs")
        }
        let live = [old.replacement, old.current].compactMap(\.self).filter {
            $0.id == old.current?.id || !$0.hasFailed
        }
        var reason = rebuilding ?? self.rebuiltInput(of: live.first)
        if let pending = old.replacement, Set(pending.awaited).isSuperset(of: self.awaited(by: pending)) {
            reason = rebuilding
        }
        for generation in live where reason == nil {
            if let step = try ViewRevision(builder, of: generation, in: old).step() { return step }
        }
        var candidate = try builder.candidate()
        candidate.generation.awaited = self.awaited(by: candidate.generation)
        if rebuilding != nil, !self.keepsSnapshot {
            candidate.generation.reject(self.base.capture(of: old.current)?.current)
        }
        try self.checkHistory(of: old, candidate, builder, cause: cause)
        if cause == nil { self.warnings = candidate.warnings }
        if case let zones = [old.definition, bound.object.definition].map({ $0.settings["timezone"] ?? "UTC" }),
            zones[0] != zones[1]
        {
            reason = reason ?? "it was defined in the time zone \(zones[0]), and the session has \(zones[1])"
        }
        reason = reason ?? cause.map { "\($0.title) has changed" } ?? "its query, its order or its inputs differ"
        return .init(old.key, .rebuild(candidate.generation), because: reason ?? "")
    }

    private func inputs(of generation: Generation) -> [StoredObject] {
        PinnedObjects(in: Array(generation.script.utf8)).catalog.materializedViews.filter { !$0.isCapture }
    }

    private func awaited(by generation: Generation) -> [String] {
        self.views(below: generation).compactMap { self.rebuilt[$0] ?? self.future[$0]?.replacement?.id }
    }

    /// Returns the inputs of a generation and all views below them, because an unchanged view passes a rebuild on.
    private func views(below generation: Generation) -> [ObjectKey] {
        CatalogState.closure(of: self.inputs(of: generation).map(\.key)) { self.future[$0]?.requirements ?? [] }
            .filter { self.future[$0]?.kind == .materializedView }.sorted()
    }

    /// Returns a reason to rebuild a generation that cannot follow the replacement of a view that it reads.
    private func rebuiltInput(of generation: Generation?) -> String? {
        guard let generation else { return nil }
        let input: StoredObject? =
            generation.isStreaming
            ? self.inputs(of: generation).first {
                self.rebuilt[$0.key] != nil && $0.definition.traits?.onlyAppends == true
            }
            : self.views(below: generation).first { self.rebuilt[$0] != nil }.flatMap { self.future[$0] }
        return input.map { "\($0.title) is rebuilt" }
    }

    private func checkHistory(
        of view: StoredObject,
        _ new: GenerationBuilder.Candidate,
        _ builder: GenerationBuilder,
        cause: StoredObject?
    ) throws(QueryError) {
        let server = self.builder.server
        if cause != nil, try !server.views.supportsLayers() { throw .olderNodes }
        let check = HistoryCheck(builder: builder, views: server.views)
        guard !new.generation.options.allowsPartial,
            let loss = try check.loss(of: view, in: self.base, with: new, in: self.future)
        else { return }
        let subject =
            "cannot build the materialized view '\(view.name)': the new rows would be incomplete, because \(loss)"
        let advice =
            cause == nil
            ? "set allow_partial = true" : "run ALTER MATERIALIZED VIEW \(view.name) SET (allow_partial = true)"
        throw QueryError("not-ready", "\(subject); to accept that, \(advice)")
    }
}

extension QueryError {
    package static let olderNodes = QueryError(
        "not-ready",
        "cannot change the catalog: some nodes run an older version of Weir",
        help: "upgrade them first"
    )
}
