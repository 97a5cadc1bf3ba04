internal import DequeModule

/// The items of one queue, or of an actor's mailbox.
struct ItemQueue: Sendable {
    /// The items that are available to consumers, ordered by number.
    private(set) var ready = Deque<QueueItem>()

    /// The leased items, by number.
    private(set) var held: [UInt64: QueueItem] = [:]

    /// The delayed items, by number.
    private(set) var delayed: [UInt64: [UInt8]] = [:]

    /// An index that maps each ``NamedItem`` name to the numbers of the matching available and delayed items.
    ///
    /// It is derived from the items' contents.
    private var named: [[UInt8]: Set<UInt64>] = [:]

    var isEmpty: Bool { self.ready.isEmpty && self.held.isEmpty && self.delayed.isEmpty }

    /// Returns an item if it has been delivered exactly `attempt` times.
    func item(_ number: UInt64, attempt: UInt16) -> QueueItem? {
        let item = self.held[number] ?? self.place(of: number).map { self.ready[$0] }
        return item?.attempt == attempt ? item : nil
    }

    /// Returns the number of times that an item has been delivered, or nil if it does not exist.
    func attempt(of number: UInt64) -> UInt16? {
        (self.held[number] ?? self.place(of: number).map { self.ready[$0] })?.attempt
    }

    /// Returns the index of the available item with the given number, which is usually the first item.
    private func place(of number: UInt64) -> Int? {
        let place = self.position(from: number)
        return place < self.ready.count && self.ready[place].number == number ? place : nil
    }

    /// Returns how many available items have a number smaller than the given one.
    private func position(from number: UInt64) -> Int {
        guard let first = self.ready.first, first.number < number else { return 0 }
        var (low, high) = (0, self.ready.count)
        while low < high {
            let middle = (low + high) / 2
            if self.ready[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Returns the available items after the given item number, in queue order.
    func ready(after number: UInt64, limit: Int) -> [QueueItem] {
        // A client may send any number, so guard against overflow.
        guard number < .max else { return [] }
        return Array(self.ready[self.position(from: number + 1)...].prefix(limit))
    }

    /// Inserts an item, possibly from another queue, at the position given by its number.
    mutating func insert(_ item: QueueItem) {
        self.index(item.content, item.number)
        self.ready.insert(item, at: self.position(from: item.number))
    }

    /// Appends an item, whose number must be greater than all earlier numbers.
    mutating func append(_ item: QueueItem) {
        self.index(item.content, item.number)
        self.ready.append(item)
    }

    mutating func delay(_ content: [UInt8], number: UInt64) {
        self.index(content, number)
        self.delayed[number] = content
    }

    /// Removes and returns an available or leased item, or returns nil if it does not exist.
    mutating func remove(_ number: UInt64) -> QueueItem? {
        if let item = self.held.removeValue(forKey: number) { return item }
        return self.unindex(self.place(of: number).map { self.ready.remove(at: $0) })
    }

    /// Removes and returns the first available item after the given number.
    mutating func removeFirst(after number: UInt64) -> QueueItem? {
        let place: Int = number < .max ? self.position(from: number + 1) : self.ready.count
        return place < self.ready.count ? self.unindex(self.ready.remove(at: place)) : nil
    }

    mutating func hold(_ item: QueueItem) { self.held[item.number] = item }

    /// Makes an item available after its lease or delay has expired.
    ///
    /// A leased item returns to its original position, and a delayed item is appended.
    ///
    /// - Returns: Whether the item existed.
    mutating func release(_ number: UInt64, as next: UInt64) -> Bool {
        if let item = self.held.removeValue(forKey: number) {
            self.insert(item)
            return true
        }
        guard let item = self.removeDelayed(number) else { return false }
        self.append(QueueItem(number: next, content: item.content, attempt: 0))
        return true
    }

    private mutating func removeDelayed(_ number: UInt64) -> QueueItem? {
        let content = self.delayed.removeValue(forKey: number)
        return self.unindex(content.map { QueueItem(number: number, content: $0, attempt: 0) })
    }

    // MARK: Named items

    /// Returns the numbers of the items with the given name, or of all named items if the name is nil, in ascending
    /// order.
    func numbers(named name: [UInt8]?) -> [UInt64] {
        guard let name else { return self.named.values.joined().sorted() }
        return self.named[name]?.sorted() ?? []
    }

    /// Removes an item, whether it is available or delayed.
    mutating func cancel(_ number: UInt64) -> QueueItem? { self.removeDelayed(number) ?? self.remove(number) }

    private mutating func index(_ content: [UInt8], _ number: UInt64) {
        if let name = NamedItem.parts(of: content)?.name { self.named[name, default: []].insert(number) }
    }

    private mutating func unindex(_ item: QueueItem?) -> QueueItem? {
        guard !self.named.isEmpty, let item, let name = NamedItem.parts(of: item.content)?.name else { return item }
        self.named[name]?.remove(item.number)
        if self.named[name]?.isEmpty == true { self.named[name] = nil }
        return item
    }
}
