/// The definition that a plain view takes once the materialized views below it have their new columns.
package struct DeferredDefinition: Hashable, Sendable {
    package let definition: Definition

    /// The IDs of the pending generations that must become current first.
    package fileprivate(set) var awaited: [String]

    package init(_ definition: Definition, awaiting awaited: [String]) {
        (self.definition, self.awaited) = (definition, awaited)
    }
}

extension StoredObject {
    /// Notes that a generation of another view has become current.
    mutating func stopAwaiting(_ generation: String) {
        self.pending?.awaited.removeAll { $0 == generation }
        self.deferred?.awaited.removeAll { $0 == generation }
        if self.deferred?.awaited.isEmpty == true { self.adoptDeferredDefinition() }
    }

    mutating func adoptDeferredDefinition() {
        if let deferred = self.deferred.take() { self.definition = deferred.definition }
    }
}
