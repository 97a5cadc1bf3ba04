import CoreTypes

/// The splits of a source, each of which is waiting, assigned to an attempt, finished or stored.
struct SplitPool: Sendable {
    private enum State: Hashable {
        case waiting
        case assigned(SubtaskAttempt)
        case finished(SubtaskAttempt)
        /// The split's map output is stored on disk and outlives the attempt.
        case stored
    }

    /// A queue of unassigned splits that are all readable by the same set of workers.
    private struct Queue {
        /// The indexes of the workers that can read these splits, or nil for all workers.
        let places: Set<Int>?

        /// The indices of the queued splits.
        ///
        /// The last one is assigned next.
        var waiting: [Int] = []
        var weightBytes: Int64 = 0

        func isOpen(to place: Int) -> Bool { self.places?.contains(place) ?? true }
    }

    /// The factor by which groups of remote splits are larger, because a reader can read ahead only within its group.
    private static let remoteFactor = 16

    private let splits: [SplitDescriptor]
    private let order: CoordinationConfiguration.SplitOrder
    private var positions: [SplitID: Int] = [:]
    private var states: [State]

    private var queues: [Queue] = []

    /// The queue that each split belongs to, by split index.
    private var queueIndices: [Int] = []

    /// The indices of the splits whose output was lost.
    ///
    /// They are assigned last, because the output may be found again before then.
    private var returned: Set<Int> = []
    private(set) var finishedCount = 0
    private(set) var finishedWeightBytes: Int64 = 0
    private var storedCount = 0

    let weightBytes: Int64

    init(_ splits: [SplitDescriptor], order: CoordinationConfiguration.SplitOrder) {
        self.splits = splits
        self.order = order
        self.states = Array(repeating: .waiting, count: splits.count)
        self.weightBytes = splits.reduce(0) { $0 + $1.weightBytes }
        var known: [Set<Int>?: Int] = [:]
        for (position, split) in splits.enumerated() {
            let previous = self.positions.updateValue(position, forKey: split.id)
            precondition(previous == nil, "split ids are distinct")
            let index = known[split.places] ?? self.queues.count
            if index == self.queues.count {
                known[split.places] = index
                self.queues.append(Queue(places: split.places))
            }
            self.queueIndices.append(index)
            self.queues[index].waiting.append(position)
            self.queues[index].weightBytes += split.weightBytes
        }
        self.sortWaiting()
    }

    var count: Int { self.splits.count }
    var waitingCount: Int { self.queues.reduce(0) { $0 + $1.waiting.count } }
    var isFinished: Bool { self.finishedCount == self.splits.count }
    var isStored: Bool { self.storedCount == self.splits.count }

    func weight(of id: SplitID) -> Int64 { self.positions[id].map { self.splits[$0].weightBytes } ?? 0 }

    /// Returns the number of waiting splits that the worker with index `place` can read.
    func waitingCount(at place: Int) -> Int {
        self.queues.reduce(0) { $0 + ($1.isOpen(to: place) ? $1.waiting.count : 0) }
    }

    /// Returns whether the worker with index `place` can read all of the given splits.
    func areReadable(_ ids: [SplitID], at place: Int) -> Bool {
        ids.allSatisfy { id in self.positions[id].map { self.splits[$0].places?.contains(place) ?? true } ?? false }
    }

    /// Returns whether all of the given splits exist and are still unassigned.
    func areWaiting(_ ids: [SplitID]) -> Bool {
        ids.allSatisfy { id in self.positions[id].map { self.states[$0] == .waiting } ?? false }
    }

    /// Assigns the next group of splits to an attempt on the worker with index `place`.
    ///
    /// The group is empty if the worker can read no waiting split.
    ///
    /// Splits that few workers can read are assigned first. A group takes at most half of a reader's fair share of the
    /// remaining splits, so that the readers finish at about the same time.
    mutating func take(
        for attempt: SubtaskAttempt,
        at place: Int = 0,
        readerCount: Int,
        configuration: CoordinationConfiguration
    ) -> [SplitID] {
        let open = self.queues.indices.filter { self.queues[$0].isOpen(to: place) && !self.queues[$0].waiting.isEmpty }
        guard let index = open.min(by: { self.placeCount($0) < self.placeCount($1) }) else { return [] }
        let reading = min(1, Double(self.placeCount(index)) / Double(max(configuration.workerCount, 1)))
        let shares = 2 * max(1, Int((Double(readerCount) * reading).rounded()))
        let factor = self.queues[index].waiting.last.map { self.splits[$0].isRemote } == true ? Self.remoteFactor : 1
        let countLimit = max(1, min(factor * configuration.groupCountLimit, self.queues[index].waiting.count / shares))
        let weightLimit = min(
            Int64(factor) * configuration.groupWeightBytes,
            self.queues[index].weightBytes / Int64(shares)
        )
        var group: [SplitID] = []
        var weight: Int64 = 0
        while let position = self.queues[index].waiting.last, group.count < countLimit {
            let split = self.splits[position]
            guard group.isEmpty || weight + split.weightBytes <= weightLimit else { break }
            self.queues[index].waiting.removeLast()
            self.queues[index].weightBytes -= split.weightBytes
            self.states[position] = .assigned(attempt)
            weight += split.weightBytes
            group.append(split.id)
        }
        return group
    }

    private func placeCount(_ queue: Int) -> Int { self.queues[queue].places?.count ?? .max }

    /// Records that an attempt has read a split completely, and returns whether this was the first such report.
    ///
    /// Duplicates have no effect.
    mutating func finish(_ id: SplitID, by attempt: SubtaskAttempt) -> Bool {
        guard let position = self.positions[id] else { preconditionFailure("only splits of the source are read") }
        if self.states[position] == .finished(attempt) { return false }
        precondition(self.states[position] == .assigned(attempt), "an attempt finishes only splits assigned to it")
        self.states[position] = .finished(attempt)
        self.count(position, as: 1)
        return true
    }

    private mutating func count(_ position: Int, as change: Int) {
        self.finishedCount += change
        self.finishedWeightBytes += Int64(change) * self.splits[position].weightBytes
    }

    /// Requeues all splits that were assigned to the given subtasks, whether finished or not, because their output is
    /// lost.
    ///
    /// Splits with stored output are not affected.
    mutating func takeBack(from subtasks: Set<SubtaskID>) {
        self.takeBack { state in
            switch state {
            case .assigned(let attempt), .finished(let attempt): subtasks.contains(attempt.subtask)
            case .waiting, .stored: false
            }
        }
    }

    mutating func takeBackAll() {
        self.takeBack { $0 != .waiting }
        self.returned = []
    }

    private mutating func takeBack(_ isTaken: (State) -> Bool) {
        for position in self.splits.indices where isTaken(self.states[position]) { self.putBack(position) }
        self.sortWaiting()
    }

    private mutating func putBack(_ position: Int) {
        if case .finished = self.states[position] { self.count(position, as: -1) }
        if self.states[position] == .stored {
            self.count(position, as: -1)
            self.storedCount -= 1
        }
        self.states[position] = .waiting
        self.queues[self.queueIndices[position]].waiting.append(position)
        self.queues[self.queueIndices[position]].weightBytes += self.splits[position].weightBytes
    }

    private mutating func sortWaiting() {
        let splits = self.splits
        for index in self.queues.indices {
            switch self.order {
            case .largestFirst:
                self.queues[index].waiting.sort { left, right in
                    let weights = (splits[left].weightBytes, splits[right].weightBytes)
                    return weights.0 == weights.1 ? left > right : weights.0 < weights.1
                }
            case .enumeration: self.queues[index].waiting.sort(by: >)
            }
            guard !self.returned.isEmpty else { continue }
            let waiting = self.queues[index].waiting
            self.queues[index].waiting =
                waiting.filter { self.returned.contains($0) } + waiting.filter { !self.returned.contains($0) }
        }
    }
}

// MARK: Splits whose output is stored

extension SplitPool {
    /// Records that the output of the given splits is on disk, regardless of which attempt read them.
    mutating func store(_ ids: [SplitID]) {
        var found: Set<Int> = []
        for position in ids.compactMap({ self.positions[$0] }) {
            switch self.states[position] {
            case .stored: continue
            case .finished: break
            case .waiting:
                found.insert(position)
                self.queues[self.queueIndices[position]].weightBytes -= self.splits[position].weightBytes
                self.count(position, as: 1)
            case .assigned: self.count(position, as: 1)
            }
            self.states[position] = .stored
            self.storedCount += 1
        }
        guard !found.isEmpty else { return }
        for index in self.queues.indices { self.queues[index].waiting.removeAll { found.contains($0) } }
    }

    /// Requeues splits whose stored output has been lost.
    mutating func lose(_ ids: [SplitID]) {
        for position in ids.compactMap({ self.positions[$0] }) where self.states[position] == .stored {
            self.returned.insert(position)
            self.putBack(position)
        }
        self.sortWaiting()
    }

    /// Transfers splits to the attempt that has been reading them speculatively.
    mutating func give(read: [SplitID], open: [SplitID], to attempt: SubtaskAttempt) {
        for (ids, isRead) in [(read, true), (open, false)] {
            for position in ids.compactMap({ self.positions[$0] }) {
                if case .finished = self.states[position] { self.count(position, as: -1) }
                self.states[position] = isRead ? .finished(attempt) : .assigned(attempt)
                if isRead { self.count(position, as: 1) }
            }
        }
    }
}
