internal import DataCore
internal import DataService
internal import Platform

/// An observer that wakes a thread when the store may satisfy a condition.
final class DataWatch: DataFollower {
    private let log: any DataLog
    private let isReady: @Sendable (DataStore) -> Bool
    private let wakeup = Wakeup()

    init(_ log: any DataLog, until isReady: @escaping @Sendable (DataStore) -> Bool) {
        self.log = log
        self.isReady = isReady
        log.add(self)
    }

    func close() { self.log.remove(self) }

    func changed(_ store: DataStore, _ places: DataPlaces) {
        if self.isReady(store) { self.wakeup.signal() }
    }

    /// Waits until the condition may hold or the timeout expires.
    ///
    /// The timeout is needed because a process without a replica is not notified of changes.
    func wait(atMost milliseconds: Int64) { self.log.wait(for: self.wakeup, atMost: milliseconds) }
}
