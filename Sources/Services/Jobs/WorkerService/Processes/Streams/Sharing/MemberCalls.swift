package import ConnectorKit
internal import Engine
package import JobsCore
private import Locks
internal import Platform
package import Storage

/// The requests of a stream's manager to the workers that write their own state and output.
///
/// Isolation: any thread. Answers arrive on the transport's thread.
package final class MemberCalls: Sendable {
    /// The result of a request that has been started.
    package final class Pending: Sendable {
        private let answer = Mutex<MemberAnswer?>(nil)
        private let wakeup = Wakeup()
        private static let pollMilliseconds: Int64 = 200

        package init() {}

        package func give(_ answer: MemberAnswer) {
            self.answer.withLock { $0 = $0 ?? answer }
            self.wakeup.signal()
        }

        /// Waits for the answer, and throws if it is a failure or if it is no longer wanted.
        package func wait(isCancelled: () -> Bool = { false }) throws(ConnectorError) -> MemberAnswer {
            while true {
                switch self.answer.withLock({ $0 }) {
                case .failed(let failure, let retry)?:
                    throw ConnectorError(
                        failure.domain,
                        retry: retry.map { .after(.milliseconds($0)) } ?? .never,
                        failure.message
                    )
                case let answer?: return answer
                case nil where isCancelled(): throw ConnectorError(.external, retry: .never, "the stream has ended")
                case nil: self.wakeup.wait(milliseconds: Self.pollMilliseconds)
                }
            }
        }
    }

    /// The means to send a command to a worker, and to report that a worker that was needed has been lost.
    struct Link: Sendable {
        let send: @Sendable (StreamWorkerCommand, _ place: Int) -> Void
        let lose: @Sendable (String) -> Void
    }

    private struct State {
        var link: Link?
        var lastNumber: UInt64 = 0
        var pending: [UInt64: (place: Int, result: Pending)] = [:]

        /// The reason why each lost worker was lost.
        var losses: [Int: String] = [:]

        /// The places of the shares, as each worker knows them.
        var placements: [Int: StreamCheckpoint] = [:]
    }

    package let share: StreamShare

    /// The files of the manager's own subtasks, or nil if the stream takes no checkpoints.
    package let files: WorkerFiles?
    private let state = Mutex(State())

    package init(share: StreamShare, files: WorkerFiles?) { (self.share, self.files) = (share, files) }

    /// Whether the workers have started, and have not been dismissed.
    package var isConnected: Bool { self.state.withLock { $0.link != nil } }

    func connect(_ link: Link) { self.state.withLock { $0.link = link } }

    package func start(_ call: MemberCall, at place: Int) -> Pending {
        let (result, placement) = (Pending(), self.files?.locator?.placement)
        let refusal = self.state.withLock { state -> (link: Link?, reason: String)? in
            guard let link = state.link else { return (nil, "the workers have ended") }
            if let loss = state.losses[place] { return (link, loss) }
            if let placement, state.placements.updateValue(placement, forKey: place) != placement {
                link.send(.placed(placement), place)
            }
            state.lastNumber += 1
            state.pending[state.lastNumber] = (place, result)
            link.send(.call(state.lastNumber, call), place)
            return nil
        }
        if let (link, reason) = refusal { Self.fail([result], because: reason, link) }
        return result
    }

    private static func fail(_ results: [Pending], because reason: String, _ link: Link?) {
        // The loss is reported first, because the failed call would otherwise be taken for the cause.
        if !results.isEmpty { link?.lose(reason) }
        for result in results { result.give(.failed(SentFailure(.external, reason), retry: nil)) }
    }

    func take(_ answer: MemberAnswer, to number: UInt64) {
        self.state.withLock { $0.pending.removeValue(forKey: number) }?.result.give(answer)
    }

    func lose(_ place: Int, because reason: String) {
        let (link, results) = self.state.withLock { state in
            state.losses[place] = state.losses[place] ?? reason
            let lost = state.pending.filter { $0.value.place == place }
            for number in lost.keys { state.pending[number] = nil }
            return (state.link, lost.values.map(\.result))
        }
        Self.fail(results, because: reason, link)
    }

    func close() {
        let pending = self.state.withLock { state in
            state.link = nil
            return exchange(&state.pending, with: [:])
        }
        Self.fail(pending.values.map(\.result), because: "the workers have ended", nil)
    }

    /// Makes every process write its part of a checkpoint, and adds the blobs and the shares to the manifest.
    ///
    /// `known` has the blobs of the previous checkpoint. The snapshots of other processes in `states` have no content.
    package func write(
        _ states: [OwnedState],
        known: [CheckpointManifest.Blob],
        to manifest: inout CheckpointManifest
    ) throws(CheckpointError) {
        let outputs = Dictionary(grouping: manifest.deliveries) { DividedFileName($0.token)?.worker ?? -1 }
        let kept = Dictionary(grouping: manifest.blobs.filter { $0.share != nil }, by: \.share)
        guard let files,
            !kept.isEmpty || states.contains(where: { !$0.snapshot.pieces.isEmpty })
                || outputs.keys.contains(where: { $0 >= 0 })
        else { return }
        let orders = self.share.counts.indices.map { [manifest] place in
            var order = manifest.blank
            let subtasks = self.share.subtasks(at: place)
            order.blobs = known.filter { subtasks.contains($0.owner.subtask) } + (kept[place] ?? [])
            order.deliveries = outputs[place] ?? []
            return order
        }
        let others = orders.enumerated().dropFirst().map { self.start(.write(Array($1.text.utf8)), at: $0) }
        let (subtasks, own) = (self.share.subtasks, orders[0])
        let first = Result { () throws(CheckpointError) in
            try files.write(states.filter { subtasks.contains($0.owner.subtask) }, for: own)
        }
        // No worker may still be writing when the files of a failed checkpoint are removed.
        for result in [first] + others.map({ call in Result { try call.list() }.mapError { CheckpointError($0) } }) {
            let list = try result.get()
            manifest.blobs += list.blobs.filter { !$0.owner.isKeptOutput }
            manifest.shares += list.shares
        }
        let written = Set(manifest.blobs.map(\.owner))
        guard let missing = states.first(where: { !$0.snapshot.pieces.isEmpty && !written.contains($0.owner) }) else {
            return
        }
        throw .state("no worker has written the state of \(missing.owner.operatorID), subtask \(missing.owner.subtask)")
    }
}

extension MemberCalls.Pending {
    /// Waits for a manifest with the files that the worker has written.
    package func list() throws -> CheckpointManifest {
        guard case .written(let text, let checkpoint) = try self.wait() else {
            throw CheckpointError.state("a worker sent an unexpected answer")
        }
        var list = try CheckpointManifest(parsing: text)
        list.shares = checkpoint?.shares ?? []
        return list
    }
}

extension CheckpointError {
    package init(_ error: any Error) {
        self = error as? Self ?? .state((error as? ConnectorError)?.message ?? "\(error)")
    }
}
