internal import DataCore
internal import DataService
internal import Platform

/// Wakes a thread when exact data may be as it needs them.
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

    /// Returns when they may be, or after a while: this process may have no copy of the data.
    func wait(atMost milliseconds: Int64) { self.log.wait(for: self.wakeup, atMost: milliseconds) }
}
