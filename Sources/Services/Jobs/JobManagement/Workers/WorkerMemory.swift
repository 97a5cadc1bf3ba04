internal import Environment
internal import JobsCore
internal import Locks
internal import MemoryShare
internal import Platform

/// The file through which a node passes its workers their parts of its memory, so that they need no thread to poll it.
package enum MemoryBoard {
    /// The name of the file in the node's data directory.
    package static let fileName = "memory-shares"

    /// The number of workers that can follow the node.
    fileprivate static let seatCount = 4_096

    /// The place of the cluster's clock, which follows the seats.
    fileprivate static let clockPlace = seatCount * MemoryShare.Word.allCases.count

    fileprivate static func open(in directory: String) throws(EnvironmentError) -> MappedWords {
        try MappedWords("\(directory)/\(self.fileName)", count: self.clockPlace + ClusterClock.Origin.allCases.count)
    }

    fileprivate static func place(of word: MemoryShare.Word, seat: Int) -> Int {
        seat * MemoryShare.Word.allCases.count + word.rawValue
    }

    /// Makes this worker process follow its seat on the board of the node with the given data directory.
    package static func follow(seat: Int, in directory: String) {
        guard (0..<self.seatCount).contains(seat), let words = try? self.open(in: directory) else { return }
        ClusterClock.follow(words, at: self.clockPlace)
        MemoryShare.follow(wordsAt: words.permanentAddress(of: self.place(of: .part, seat: seat)))
    }
}

/// The shell of ``MemoryDivision``, which measures the processes of a node and publishes their shares.
///
/// Isolation: any thread.
final class WorkerMemory: Sendable {
    private struct State {
        var division = MemoryDivision(budgetBytes: AvailableMemory.budgetBytes, plannedBytes: AvailableMemory.jobBytes)

        /// The workers by a number that is never reused.
        var workers: [Int: (jobs: [UInt64], seat: Int, process: Int32?)] = [:]
        var lastNumber = 0
        var report: NodeMemory?
        var isStopped = false

        /// The board, or nil while it cannot be created, in which case new workers keep their planned memory.
        var words: MappedWords?
    }

    private let directory: String
    private let state = Mutex(State())
    private let wakeup = Wakeup()
    private let warn: @Sendable (String) -> Void

    init(directory: String, warn: @escaping @Sendable (String) -> Void) {
        self.directory = directory
        self.warn = warn
        // The workers of an earlier run of the node may still have the old file.
        try? LocalDisk().remove("\(directory)/\(MemoryBoard.fileName)")
        self.state.withLock { self.openBoard(&$0) }
    }

    private func openBoard(_ state: inout State) {
        guard state.words == nil else { return }
        do { state.words = try MemoryBoard.open(in: self.directory) } catch {
            self.warn("warning: new workers of this node will not share its memory: \(error)")
        }
    }

    /// Measures until ``stop()`` is called.
    func run() {
        while let pause = self.state.withLock({ $0.isStopped ? nil : self.measure(&$0) }) {
            self.wakeup.wait(milliseconds: Int64(pause / .milliseconds(1)))
        }
    }

    func stop() {
        self.state.withLock { $0.isStopped = true }
        self.wakeup.signal()
    }

    var report: NodeMemory? { self.state.withLock { $0.report } }

    /// Makes room for a worker that is about to start, and returns its number and its seat on the board.
    func add(workerOf jobs: [UInt64]) -> (number: Int, seat: Int?)? {
        defer { self.wakeup.signal() }
        return self.state.withLock { state in
            let taken = Set(state.workers.values.map(\.seat))
            guard let seat = (0..<MemoryBoard.seatCount).first(where: { !taken.contains($0) }) else {
                return nil
            }
            self.openBoard(&state)
            state.words?[MemoryBoard.place(of: .isFixed, seat: seat)] = 0
            state.lastNumber += 1
            state.workers[state.lastNumber] = (jobs, seat, nil)
            _ = self.measure(&state)
            return (state.lastNumber, state.words == nil ? nil : seat)
        }
    }

    func note(process: Int32?, of number: Int) { self.state.withLock { $0.workers[number]?.process = process } }

    /// Replaces the jobs of a process that several views share.
    func note(jobs: [UInt64], of number: Int) {
        self.state.withLock { $0.workers[number]?.jobs = jobs }
        self.wakeup.signal()
    }

    func remove(_ number: Int) {
        self.state.withLock { $0.workers[number] = nil }
        self.wakeup.signal()
    }

    /// Returns the memory of a process and of its Python processes, for which only a node that allows them searches.
    private static func usedBytes(of process: Int32) -> Int64 {
        let own: Int64 = ProcessUsage.anonymousBytesNow(of: process)
        return PythonInterpreter.isChosen ? own + ProcessUsage.anonymousBytesOfChildren(of: process) : own
    }

    /// Publishes new shares, and returns the time until the next measurement.
    private func measure(_ state: inout State) -> Duration {
        let words = state.words
        if let words { ClusterClock.write(to: words, at: MemoryBoard.clockPlace) }
        let workers = state.workers.sorted { $0.key < $1.key }.map { number, worker in
            let usedBytes = worker.process.map(Self.usedBytes) ?? 0
            let isFixed = words?[MemoryBoard.place(of: .isFixed, seat: worker.seat)] == 1
            return (number: number, jobs: worker.jobs, seat: worker.seat, usedBytes: usedBytes, isFixed: isFixed)
        }
        // The only other child that lasts is the SQL process.
        let children = ChildProcess.identifiers.subtracting(state.workers.values.compactMap(\.process))
        var holders = [
            NodeMemory.Holder(name: "node", usedBytes: ProcessUsage.anonymousBytesNow()),
            NodeMemory.Holder(
                name: "sql",
                usedBytes: children.reduce(0) { $0 + Self.usedBytes(of: $1) }
            ),
        ]
        let decision = state.division.step(
            workers.map {
                MemoryDivision.Sample(
                    id: $0.number,
                    usedBytes: $0.usedBytes,
                    isFixed: $0.isFixed,
                    jobCount: $0.jobs.count
                )
            },
            otherBytes: holders[0].usedBytes + holders[1].usedBytes,
            now: SystemMonotonicClock().now
        )
        for worker in workers {
            let part = UInt64(max((decision.parts[worker.number] ?? 1) * Double(MemoryShare.whole), 1))
            let place = MemoryBoard.place(of: .part, seat: worker.seat)
            // Every write makes the kernel write the page to the disk.
            if words?[place] != part { words?[place] = part }
        }
        // The jobs that share a process are charged equally.
        let parts = workers.flatMap { worker in
            worker.jobs.map { (job: $0, worker: worker, count: Int64(worker.jobs.count)) }
        }
        for (job, own) in Dictionary(grouping: parts, by: \.job).sorted(by: { $0.key < $1.key }) {
            let isFixed: Bool = own.contains(where: \.worker.isFixed)
            let shareBytes: Int64? = isFixed ? nil : own.reduce(0) { $0 + decision.shareBytes / $1.count }
            let usedBytes: Int64 = own.reduce(0) { $0 + $1.worker.usedBytes / $1.count }
            holders.append(NodeMemory.Holder(name: JobName.text(of: job), usedBytes: usedBytes, shareBytes: shareBytes))
        }
        let budgetBytes = AvailableMemory.budgetBytes
        state.report = NodeMemory(budgetBytes: budgetBytes, spareWorkers: decision.spareWorkers, holders: holders)
        if let usedBytes = decision.excessiveBytes {
            self.warn(
                "warning: this node uses \(usedBytes >> 20) MiB, but its budget is \(budgetBytes >> 20) MiB; "
                    + "'weir nodes --memory' shows which jobs hold the memory"
            )
        }
        return decision.pause
    }
}
