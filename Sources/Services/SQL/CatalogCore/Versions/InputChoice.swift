/// The choice of the generations that a job reads while a deployment replaces its inputs.
///
/// The new generations of a group read each other. All other jobs read the published ones, except for an unchanged view
/// between two rebuilt ones, which must pass the new rows on.
package struct InputChoice: Sendable {
    /// The OIDs of the inputs whose unpublished generation the job reads.
    package private(set) var unpublished: Set<Int> = []

    /// The test for the versions that the job must not read together.
    package private(set) var sides = GroupSides()

    package init() {}

    /// Chooses for the job with the given name, which identifies its generation if it computes a view.
    package init(forJob name: String, reading keys: [ObjectKey], in catalog: CatalogState) {
        let reader = Self.generation(ofJob: name, in: catalog)
        self.sides = GroupSides(reading: keys, as: reader, in: catalog)
        guard let (view, own) = reader, self.sides.isChanging || view.awaitsEdit,
            own.id != view.earlier?.generation?.id
        else { return }
        let isNew: Bool =
            view.current == nil || view.earlier?.generation != nil || own.isRequested && own.id == view.pending?.id
            || !view.lagsBehindGroup && catalog.dependents(of: view.key).contains(where: Self.hasUnpublishedGeneration)
        for case let input? in keys.map({ catalog[$0] }) where input.earlier?.generation != nil {
            // A view that was defined during the deployment has been planned for the new columns.
            let isLater: Bool = view.earlier == nil && own.createdAt >= input.rebuilds?.lowerBound ?? .max
            if isNew || isLater { self.unpublished.insert(input.oid) }
        }
        // The statement that would end the wait runs only after this job has caught up.
        if isNew, view.awaitsEdit || self.sides.stalled != nil { self.sides = GroupSides() }
    }

    private static func hasUnpublishedGeneration(_ view: StoredObject) -> Bool {
        view.earlier != nil && (view.earlier?.generation != nil || view.pending?.isRequested == true)
    }

    private static func generation(
        ofJob name: String,
        in catalog: CatalogState
    ) -> (view: StoredObject, generation: Generation)? {
        let parts: [Substring] = name.split(separator: ".").dropLast()
        guard parts.count > 1, let id = parts.last else { return nil }
        func find(in view: StoredObject) -> (view: StoredObject, generation: Generation)? {
            [view.current, view.pending, view.earlier?.generation].compactMap(\.self).first { $0.id == id }
                .map { (view, $0) }
        }
        // The name of a job has only the start of a long name.
        return catalog[.relation(parts.dropLast().joined(separator: "."))].flatMap(find)
            ?? catalog.unordered.lazy.compactMap(find).first
    }
}
