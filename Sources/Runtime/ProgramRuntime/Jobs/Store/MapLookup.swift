internal import DataService
internal import Engine
internal import Environment
internal import FluentSyntax
internal import Locks
internal import Platform

/// A local cache of one map, together with the thread that keeps it up to date.
///
/// Isolation: any thread.
final class MapFollower: Sendable {
    let changes = ChangeCounter()
    private let reference: DataReference
    private let limitBytes: Int64
    private let map = Mutex<FollowedMap?>(nil)
    private let thread = Mutex<PinnedThreads?>(nil)
    private let stop = StopFlag()
    private let wakeup = Wakeup()

    /// The interval between polls for changes to the map.
    private static let pollMilliseconds: Int64 = 50

    init(_ reference: DataReference, limitBytes: Int64) {
        self.reference = reference
        self.limitBytes = limitBytes
    }

    // A simulation never closes its store.
    deinit { self.close() }

    /// Returns the cache.
    ///
    /// The first call starts the thread that tracks the map's changes.
    func open(in store: JobStore) throws(StoreFailure) -> FollowedMap {
        try self.map.withLock { known throws(StoreFailure) in
            if let known { return known }
            let client = try store.client(timeoutMilliseconds: self.reference.timeoutMilliseconds) { [stop] in
                stop.isRaised
            }
            let map = FollowedMap(client, map: self.reference.name, limitBytes: Int(clamping: self.limitBytes)) {
                [changes] in changes.increment()
            }
            do throws(EnvironmentError) { try self.startThread(following: map) } catch {
                throw StoreFailure("\(error)", isTransient: true)
            }
            known = map
            return map
        }
    }

    private func startThread(following map: FollowedMap) throws(EnvironmentError) {
        try self.thread.withLock { thread throws(EnvironmentError) in
            thread = try PinnedThreads(count: 1, name: "weir-lookup", isPinned: false) { [stop, wakeup] _ in
                while !stop.isRaised {
                    wakeup.wait(milliseconds: Self.pollMilliseconds)
                    // A failure empties the cache, so the next lookup queries the store and reports the error.
                    try? map.refresh()
                }
            }
        }
    }

    func close() {
        self.stop.raise()
        self.wakeup.signal()
        self.thread.withLock { $0.take()?.join() }
    }
}

/// The view of a map that `lookup` reads in one job.
///
/// It reflects all changes that committed before the first lookup.
final class MapLookup: LiveTable {
    private let store: JobStore
    private let name: String

    /// The map's cache, or nil if the value is not a strongly consistent map.
    private let follower: MapFollower?
    private let map = Mutex<FollowedMap?>(nil)
    let changes: ChangeCounter

    /// Creates the lookup table for `call`, which may denote any distributed data structure that the job's functions
    /// refer to.
    init(_ call: ConnectorCall, limitBytes: Int64, in store: JobStore) {
        let isStrongMap = call.name == StoreConnector.map.rawValue && !call.isEventualMap
        let reference = isStrongMap ? try? DataReference(.map, call) : nil
        self.store = store
        self.name = call.arguments.first?.optionText ?? ""
        self.follower = reference.map { store.follower(of: $0, limitBytes: limitBytes) }
        self.changes = self.follower?.changes ?? ChangeCounter()
    }

    func value(of key: [UInt8]) throws(EvaluationError.Code) -> [UInt8]? {
        guard let follower else { throw .lookupFailed(message: StoreConnector.consistencyProblem("read with lookup")) }
        do throws(StoreFailure) {
            let map = try self.map.withLock { known throws(StoreFailure) in
                if let known { return known }
                let map = try follower.open(in: self.store)
                try map.refresh()
                known = map
                return map
            }
            return try map.value(of: key)
        } catch {
            throw .lookupFailed(message: "cannot look up a key in map \(self.name): \(error.message)")
        }
    }
}
