internal import CatalogCore
internal import Columns
internal import SQLBinder
internal import StreamFormats

/// The attempt to give a generation a new definition without building it again.
struct ViewRevision: StatementComponent {
    private let builder: GenerationBuilder
    private let old: Generation
    private let view: StoredObject
    private let pinned: PinnedObjects
    var request: StatementRequest { self.builder.request }

    init(_ builder: GenerationBuilder, of old: Generation, in view: StoredObject) {
        (self.builder, self.old, self.view, self.pinned) = (
            builder, old, view, PinnedObjects(in: Array(old.script.utf8))
        )
    }

    /// Returns the step that keeps the generation's state, or nil if the new definition has another meaning.
    func step() throws(QueryError) -> Deployment.Step? {
        // The generation keeps the rules under which it was planned.
        guard let job = ViewJob(script: Array(self.old.script.utf8)),
            case let shares = !job.rules.contains(.ownsDeadLetters)
                && GenerationBuilder.hasDeadLetters(self.old.script),
            var new = try? self.builder.candidate(with: job.rules, sharesDeadLetters: shares),
            self.old.options.refreshMilliseconds == nil || new.generation.options.refreshMilliseconds != nil
                || (try? self.builder.candidate())?.generation.isStreaming == false
        else { return nil }
        var reason = "only its text has changed"
        if !new.generation.script.utf8.elementsEqual(self.old.script.utf8) {
            guard let plan = self.oldPlan(), plan.meaning == new.plan.meaning else { return nil }
            let restarts = ViewJob(script: Array(new.generation.script.utf8)) != job || self.sourcesDiffer(plan, new)
            if restarts { reason = "its job continues from its checkpoint with other options" }
            if !restarts, self.old.isStreaming { new.generation.script = self.old.script }
        }
        guard new.generation.capture?.name == self.old.capture?.name else { return nil }
        let restarts =
            self.old.isStreaming
            && (new.generation.script, new.generation.options.parallelism) != (
                self.old.script, self.old.options.parallelism
            )
        if restarts, !self.builder.supportsRules { return nil }
        if new.generation.options != self.old.options, !restarts { reason = "its options have changed" }
        new.generation.id = self.old.id
        let isSame =
            new.generation.capture == self.old.capture
            && (new.generation.script, new.generation.definition, new.generation.options) == (
                self.old.script, self.old.definition, self.old.options
            )
        let isSettled = self.view.replacement.map { $0.id == self.old.id } ?? !self.old.isOutdated
        return isSame && isSettled
            ? .init(self.view.key, .keep) : .init(self.view.key, .alter(new.generation), because: reason)
    }

    /// Plans the generation's script, with the new addresses and credentials of its tables if the old ones fail.
    private func oldPlan() -> PlannedView? {
        if let plan = try? self.builder.plan(self.old.script) { return plan }
        let (catalog, objects) = (self.builder.scope.catalog, self.pinned.catalog.objects)
        let moved = objects.compactMap { old -> StoredObject? in
            guard old.kind == .table, let new = catalog[old.key], new.definition.inferred == old.definition.inferred,
                DefinitionText.tokens(DefinitionText(old.definition.text).head)
                    == DefinitionText.tokens(DefinitionText(new.definition.text).head),
                let before = try? self.pinned.catalog.reference(of: old), let after = try? catalog.reference(of: new),
                let identity = try? self.streamFormats.identity(of: before),
                identity == (try? self.streamFormats.identity(of: after))
            else { return nil }
            return new
        }
        let program = String(decoding: self.old.script.utf8.prefix(self.pinned.programLength), as: UTF8.self)
        let keys = (objects + self.pinned.catalog.materializedViews.filter(\.isCapture)).map(\.key)
        return try? self.builder.plan(
            program + PinnedObjects.lines(for: keys, in: self.pinned.catalog, replacing: moved)
        )
    }

    /// Returns whether the job would open any table differently.
    private func sourcesDiffer(_ plan: PlannedView, _ new: GenerationBuilder.Candidate) -> Bool {
        let references = { (catalog: CatalogState) in catalog.objects.compactMap { try? catalog.reference(of: $0) } }
        let opened = [plan, new.plan].map { Set($0.draft.inputs.map(\.reference)) }
        return opened[0] != opened[1]
            || references(self.pinned.catalog)
                != references(PinnedObjects(in: Array(new.generation.script.utf8)).catalog)
    }
}
