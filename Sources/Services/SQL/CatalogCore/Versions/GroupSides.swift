package import JobsCore

/// The test whether rows and definitions come from both sides of a deployment.
///
/// A version names the generation of each view from which its rows were computed, so the test needs no timer.
package struct GroupSides: Sendable {
    private struct Sides: OptionSet {
        let rawValue: UInt8

        static let old = Sides(rawValue: 1)

        /// A further deployment has replaced the generation before its group was finished.
        static let between = Sides(rawValue: 2)
        static let new = Sides(rawValue: 4)
    }

    private struct Member {
        let group: Int
        let rebuilds: ClosedRange<Int64>?
        let isLagging: Bool

        /// The sides of a definition, and of a view that the group has not rebuilt.
        let unchanged: Sides

        init?(_ object: StoredObject) {
            guard let group = object.changeGroup else { return nil }
            (self.group, self.rebuilds, self.isLagging) = (group, object.rebuilds, object.lagsBehindGroup)
            self.unchanged = object.isEarlier || self.isLagging ? .old : object.earlier == nil ? .new : [.old, .new]
        }

        func sides(ofGeneration createdAt: Int64) -> Sides {
            guard let rebuilds else { return self.unchanged }
            if createdAt < rebuilds.lowerBound { return .old }
            return self.isLagging || createdAt < rebuilds.upperBound ? .between : .new
        }
    }

    /// The materialized views that belong to a group, by OID.
    private var views: [Int: Member] = [:]

    /// The sides of each group that the reader's own definitions suit.
    private var own: [Int: Sides] = [:]

    /// Whether a deployment of some of the objects is unfinished.
    package private(set) var isChanging = false

    /// The title of an object that must be defined again before that deployment can finish.
    package private(set) var stalled: String?

    /// Creates a test that accepts everything.
    package init() {}

    /// Creates the test for a statement that names the given objects.
    package init(of keys: [ObjectKey], in catalog: CatalogState) {
        self.add(keys, in: catalog)
        for key in catalog.expansion(of: keys) {
            guard let object = catalog[key], object.kind != .materializedView, let member = Member(object) else {
                continue
            }
            self.own[member.group] = self.own[member.group]?.intersection(member.unchanged) ?? member.unchanged
        }
    }

    /// Creates the test for a job that reads the given views, and that computes a generation unless it was submitted.
    init(reading keys: [ObjectKey], as reader: (view: StoredObject, generation: Generation)?, in catalog: CatalogState)
    {
        self.add(keys, in: catalog)
        guard let (view, generation) = reader, let member = Member(view) else { return }
        let isNext: Bool = generation.isRequested && generation.id == view.pending?.id
        self.own[member.group] = isNext ? .new : member.sides(ofGeneration: generation.createdAt)
    }

    private mutating func add(_ keys: [ObjectKey], in catalog: CatalogState) {
        for key in CatalogState.closure(of: keys, { catalog[$0]?.requirements ?? [] }).sorted() {
            guard let object = catalog[key], let member = Member(object) else { continue }
            if object.kind == .materializedView { self.views[object.oid] = member }
            self.isChanging = self.isChanging || member.unchanged != .new
            self.stalled = self.stalled ?? (object.isStalled ? object.title : catalog.stalled[member.group])
        }
    }

    /// Returns whether the reader would combine old and new definitions if it read rows with these versions.
    package func areMixed(_ versions: [SourceVersion]) -> Bool {
        var common: [Int: Sides] = self.own
        for version in versions where !self.views.isEmpty {
            for (oid, origin) in version.origins {
                guard let member = self.views[oid], let createdAt = origin.generation else { continue }
                let sides: Sides = member.sides(ofGeneration: createdAt)
                common[member.group] = common[member.group]?.intersection(sides) ?? sides
            }
        }
        return common.values.contains(where: \.isEmpty)
    }
}
