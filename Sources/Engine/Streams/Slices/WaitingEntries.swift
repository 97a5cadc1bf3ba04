/// A small queue that defers work on entries while their memory is prefetched.
///
/// It is used for tables that are larger than the CPU cache.
@safe
struct WaitingEntries<Entry>: ~Copyable {
    /// The storage, which is allocated on the first append.
    private var entries: UnsafeMutablePointer<Entry>?
    private(set) var count = 0

    /// The capacity, which is slightly more than the number of loads that a CPU can have in flight.
    private static var capacity: Int { 32 }

    init() {}

    deinit {
        unsafe self.entries?.deinitialize(count: self.count)
        unsafe self.entries?.deallocate()
    }

    /// Appends an entry and returns whether the queue is now full.
    @inline(__always)
    mutating func append(_ entry: Entry) -> Bool {
        let entries = unsafe self.entries ?? .allocate(capacity: Self.capacity)
        unsafe self.entries = unsafe entries
        unsafe (entries + self.count).initialize(to: entry)
        self.count &+= 1
        return self.count == Self.capacity
    }

    /// Calls `body` with each entry in insertion order and empties the queue.
    @inline(__always)
    mutating func removeAll(_ body: (Entry) -> Void) {
        guard let entries = unsafe self.entries else { return }
        for index in 0..<self.count { unsafe body(entries[index]) }
        unsafe entries.deinitialize(count: self.count)
        self.count = 0
    }
}
