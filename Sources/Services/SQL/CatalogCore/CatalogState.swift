package import Columns

/// The storage of a cluster's catalog.
///
/// Isolation: any thread that may block.
package protocol CatalogStore: Sendable {
    /// Returns a recent state, or the last known one while the cluster has no leader.
    func cached() throws(QueryError) -> CatalogState

    /// Returns a state that includes every change that was committed before the call.
    func latest() throws(QueryError) -> CatalogState

    /// Changes the latest state atomically, and calls `change` again if another change came first.
    @discardableResult
    func update(_ change: (inout CatalogState) throws(QueryError) -> Void) throws(QueryError) -> CatalogState
}

/// An object that successive states share, so that a change copies one reference for each other object.
private final class SharedObject: Sendable {
    let object: StoredObject
    let awaited: [String]?

    init(_ object: StoredObject) {
        (self.object, self.awaited) = (object, object.pending?.awaited ?? object.deferred?.awaited)
    }
}

/// The stored objects and secrets of a cluster at one moment.
package struct CatalogState: Sendable {
    /// The first OID that PostgreSQL gives to an object of a user.
    package static let firstOID = 16_384

    /// A number that changes with every transaction.
    package var version: UInt64 = 0
    var nextOID = Self.firstOID
    private var byNamespace: [ObjectKey.Namespace: [String: SharedObject]] = [:]
    var secrets: [String: String] = [:]

    /// The keys whose rows must be written.
    var changed: Set<ObjectKey> = []

    /// The objects that have not yet taken the definitions of their ``StoredObject/changeGroup``.
    private(set) var lagging: Set<ObjectKey> = []

    /// The objects that have an ``StoredObject/earlier`` version.
    package private(set) var unpublished: Set<ObjectKey> = []

    /// In ``published``, the title of an object of each unfinished group in which nothing is being built.
    var stalled: [Int: String] = [:]

    package init() {}

    package internal(set) subscript(key: ObjectKey) -> StoredObject? {
        get { self.byNamespace[key.namespace]?[key.name]?.object }
        set {
            self.byNamespace[key.namespace, default: [:]][key.name] = newValue.map(SharedObject.init)
            self.changed.insert(key)
            if newValue?.lagsBehindGroup == true { self.lagging.insert(key) } else { self.lagging.remove(key) }
            if newValue?.earlier != nil { self.unpublished.insert(key) } else { self.unpublished.remove(key) }
        }
    }

    var unordered: some Sequence<StoredObject> { self.byNamespace.values.lazy.flatMap(\.values).map(\.object) }
    var count: Int { self.byNamespace.values.reduce(self.secrets.count) { $0 + $1.count } }

    /// The objects that statements have created.
    package var objects: [StoredObject] { self.unordered.filter { !$0.isCapture }.sorted { $0.key < $1.key } }
    package var schemas: [String] { self.names(in: .schema) }
    package var secretNames: [String] { self.secrets.keys.sorted() }
    package var hasFunctions: Bool { self.byNamespace[.function]?.isEmpty == false }

    package var materializedViews: [StoredObject] {
        (self.byNamespace[.relation] ?? [:]).filter { $1.object.kind == .materializedView }.sorted { $0.key < $1.key }
            .map { $1.object }
    }

    package func names(in namespace: ObjectKey.Namespace) -> [String] {
        namespace == .secret
            ? self.secretNames : self.byNamespace[namespace]?.filter { !$1.object.isCapture }.keys.sorted() ?? []
    }

    package func contains(_ key: ObjectKey) -> Bool {
        key.namespace == .secret ? self.secrets[key.name] != nil : self[key] != nil
    }

    package func secret(named name: String) -> String? { self.secrets[name] }

    /// Returns the keys together with all keys that can be reached from them.
    package static func closure(of keys: [ObjectKey], _ next: (ObjectKey) -> [ObjectKey]) -> Set<ObjectKey> {
        var (found, pending) = (Set<ObjectKey>(), keys)
        while let key = pending.popLast() {
            if found.insert(key).inserted { pending += next(key) }
        }
        return found
    }

    /// Returns everything that is needed to bind the given objects.
    ///
    /// A materialized view is read from its rows, so its own inputs are not included.
    package func expansion(of keys: [ObjectKey]) -> [ObjectKey] {
        Self.closure(of: keys) { key in
            guard let object = self[key] else { return [] }
            return object.requirements.filter { object.kind != .materializedView || $0.namespace == .schema }
        }.sorted()
    }

    /// Returns the secrets that a generation needs but that do not exist, as after a restore.
    package func missingSecrets(of generation: Generation) -> [String] {
        let captured = (generation.capture?.parts ?? []).flatMap(\.secrets).map { ObjectKey(.secret, $0) }
        return self.expansion(of: generation.definition.dependencies.map(\.key) + captured)
            .filter { $0.namespace == .secret && !self.contains($0) }.map(\.name)
    }

    /// Returns the materialized views whose rows a generation reads.
    package func inputs(of generation: Generation) -> [StoredObject] {
        PinnedObjects(in: Array(generation.script.utf8)).catalog.materializedViews.compactMap { self[$0.key] }
    }

    /// Returns the captures and streaming views that a view follows, directly or not, each after those that it follows.
    package func followedViews(of view: StoredObject) -> [StoredObject] {
        func followed(by key: ObjectKey) -> [ObjectKey] {
            guard let current = self[key]?.current, current.isStreaming else { return [] }
            return self.inputs(of: current).filter { $0.current?.isStreaming == true }.map(\.key)
        }
        let keys = Self.closure(of: followed(by: view.key), followed)
        return keys.sorted().compactMap { self[$0] }.filter(\.isCapture)
            + self.ancestors(of: view).filter { keys.contains($0.key) }
    }

    /// Returns the parameters that supply a script's secrets.
    package func secretParameters(for script: [UInt8]) -> [String: String] {
        var parameters: [String: String] = [:]
        for name in PinnedObjects(in: script).secrets { parameters[PinnedObjects.parameter(name)] = self.secrets[name] }
        return parameters
    }
}

/// The transitions of generations, which are idempotent and return whether they changed anything.
extension CatalogState {
    /// The length in bytes at which the reason for a failure is truncated.
    private static let failureBytesLimit = 8 << 10

    /// Makes a pending generation the current one.
    @discardableResult package mutating func promote(_ generation: String, of view: ObjectKey) -> Bool {
        guard var object = self[view], let pending = object.pending, pending.id == generation else { return false }
        let readers: [ObjectKey] = self.keys(awaiting: generation)
        if pending.isRequested, object.changeGroup != nil {
            object.rebuilds = min(object.rebuilds?.lowerBound ?? .max, pending.createdAt)...pending.createdAt
            if object.earlier?.generation == nil { object.earlier?.generation = self[view]?.current }
        }
        (object.current, object.pending, object.failure, object.definition) = (pending, nil, nil, pending.definition)
        self[view] = object
        for key in readers { self[key]?.stopAwaiting(generation) }
        self.publishFinishedGroups()
        return true
    }

    private func keys(awaiting generation: String) -> [ObjectKey] {
        (self.byNamespace[.relation] ?? [:]).filter { $1.awaited?.contains(generation) == true }.keys
            .map(ObjectKey.relation)
    }

    /// Removes the definitions that wait for a generation which will never become current.
    mutating func dropDefinitions(awaiting generation: String) {
        for key in self.keys(awaiting: generation) where self[key]?.deferred != nil { self[key]?.deferred = nil }
    }

    /// Removes a pending generation, and also its view if that has no current one.
    @discardableResult package mutating func discard(_ generation: String, of view: ObjectKey, failure: String?) -> Bool
    {
        guard var object = self[view], object.pending?.id == generation else { return false }
        object.pending = nil
        self.dropDefinitions(awaiting: generation)
        if let failure {
            let message = String(decoding: failure.utf8.prefix(Self.failureBytesLimit), as: UTF8.self)
            object.failure = StoredObject.Failure(generation: generation, message: message)
        }
        self[view] = object.current == nil ? nil : object
        self.publishFinishedGroups()
        return true
    }

    /// Adds a copy of the current generation as the pending one, unless there already is one.
    @discardableResult package mutating func beginRefresh(of view: ObjectKey, id: String, at time: Int64) -> Bool {
        guard var next = self[view]?.current, self[view]?.pending == nil, next.id != id else { return false }
        (next.script, next.id, next.notes) = (next.script.replacing(next.id, with: id), id, [:])
        // The times order the generations of a view, although the clocks of the nodes differ.
        next.createdAt = max(time, next.createdAt + 1)
        next.isOutdated = self[view]?.current?.isOutdated == true
        next.lookupDigest = self[view]?.current?.lookupDigest.map { _ in "" }
        self[view]?.pending = next
        return true
    }

    @discardableResult
    package mutating func annotate(_ generation: String, of view: ObjectKey, _ name: String, _ value: String?) -> Bool {
        guard var object = self[view] else { return false }
        if object.current?.id == generation { object.current?.notes[name] = value }
        if object.pending?.id == generation { object.pending?.notes[name] = value }
        if object.earlier?.generation?.id == generation { object.earlier?.generation?.notes[name] = value }
        guard object != self[view] else { return false }
        self[view] = object
        return true
    }
}
