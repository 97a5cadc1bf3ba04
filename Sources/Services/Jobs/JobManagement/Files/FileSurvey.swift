package import ClusterService
internal import ConnectorKit
package import CoreTypes
package import JobExecution
package import JobsCore
internal import Platform
internal import Synchronization

/// Asks nodes which files they see.
package struct FileSurvey: Sendable {
    private let node: ClusterNode

    /// Whether anybody still wants to know what a node says.
    let isAwaited: @Sendable (ReplicaID) -> Bool
    private let clock = SystemMonotonicClock()

    /// For what a node can say without listing much.
    private static let lookMilliseconds: Int64 = 2_000

    /// For what must be known: longer than it takes until a node that is frozen counts as down.
    private static let listMilliseconds: Int64 = 60_000

    /// Questions and answers can be lost: after so long whoever hasn't answered is asked again, and then ever more rarely.
    private static let firstPause = Duration.milliseconds(500)
    private static let pauseFactor = 3
    private static let longestPause = Duration.seconds(5)

    /// From one look at who is still there to the next.
    private static let tickMilliseconds: Int64 = 100

    /// Files that a node is asked for of an input: of more, some from all over it.
    private static let sampleCount = 256

    /// Lists that may change while they are taken.
    private static let listTries = 3

    /// `isAwaited` says of a node whether its answer is still worth waiting for: one that is gone gives none.
    package init(_ node: ClusterNode, isAwaited: @escaping @Sendable (ReplicaID) -> Bool = { _ in true }) {
        self.node = node
        self.isAwaited = isAwaited
    }

    // MARK: For threads that may wait

    /// What has been answered so far.
    private final class Answers: Sendable {
        let replies = Mutex<[ReplicaID: NodeReply]>([:])

        /// When nodes last said that they are at it.
        let workingAt = Mutex<[ReplicaID: Duration]>([:])
        let wakeup = Wakeup()
    }

    /// Asks until all have answered that are there, or have said nothing for so long.
    private func ask(
        _ question: NodeQuestion,
        of nodes: [ReplicaID],
        milliseconds: Int64 = Self.lookMilliseconds
    ) -> [ReplicaID: NodeReply] {
        let (answers, bytes) = (Answers(), question.bytes)
        let start = self.clock.now
        var (askAt, pause) = (start, Self.firstPause)
        while true {
            let now = self.clock.now
            let (replies, workingAt) = (answers.replies.withLock { $0 }, answers.workingAt.withLock { $0 })
            let left = nodes.filter { node in
                replies[node] == nil && now - (workingAt[node] ?? start) < .milliseconds(milliseconds)
                    && self.isAwaited(node)
            }
            guard !left.isEmpty else { return replies }
            if now >= askAt {
                // An answer to an earlier question is as good: whoever is slow isn't asked more often than he can answer.
                self.post(bytes, to: left, milliseconds: milliseconds, answers)
                askAt = now + pause
                pause = min(pause * Self.pauseFactor, Self.longestPause)
            }
            answers.wakeup.wait(milliseconds: Self.tickMilliseconds)
        }
    }

    private func post(_ question: [UInt8], to nodes: [ReplicaID], milliseconds: Int64, _ answers: Answers) {
        self.node.post { own in
            for node in nodes {
                own.ask(question, of: node, .jobs, milliseconds: milliseconds) { result in
                    guard let bytes = try? result.get() else { return }
                    let reply = (try? NodeReply(bytes)) ?? .problem("its answer is another's")
                    guard reply != .working else { return answers.workingAt.withLock { $0[node] = self.clock.now } }
                    answers.replies.withLock { $0[node] = reply }
                    answers.wakeup.signal()
                }
            }
        }
    }

    /// What nodes see of what a program reads.
    ///
    /// Where it `isVital`, they get more time to say it.
    func locality(of inputs: [FilePatterns], among nodes: [ReplicaID], isVital: Bool = false) -> InputLocality {
        let limit = isVital ? Self.listMilliseconds : Self.lookMilliseconds
        let replies = inputs.isEmpty ? [:] : self.ask(.find(inputs), of: nodes, milliseconds: limit)
        return InputLocality(inputs, nodes: nodes, replies: replies)
    }

    /// Which nodes can read what others have listed, and what they find there.
    ///
    /// Where it `isVital`, they get more time to say it.
    func locality(
        of splits: [Split],
        _ listing: FileListing,
        among nodes: [ReplicaID],
        isVital: Bool = false
    ) -> FileLocality {
        let limit = isVital ? Self.listMilliseconds : Self.lookMilliseconds
        return FileLocality(self.ask(.check(splits, listing), of: nodes, milliseconds: limit))
    }

    /// What the list of each of these nodes amounts to; nothing of those that don't answer.
    func digests(of order: ListOrder, among nodes: [ReplicaID]) -> [ReplicaID: Result<UInt64, FileBlindness>] {
        self.ask(.files(order, from: .max), of: nodes, milliseconds: Self.listMilliseconds).mapValues { reply in
            switch reply {
            case .splits(_, _, let digest): .success(digest)
            case .unseen(let reason), .problem(let reason): .failure(FileBlindness(reason: reason))
            default: .failure(FileBlindness(reason: "its answer is another's"))
            }
        }
    }

    /// The splits of an input as a node lists them.
    ///
    /// - Returns: Nil where the node doesn't answer.
    func list(_ order: ListOrder, on node: ReplicaID) -> Result<[Split], FileBlindness>? {
        for _ in 0..<Self.listTries {
            if let result = self.take(order, from: node) { return result }
            if !self.isAwaited(node) { return nil }
        }
        return nil
    }

    /// Has a node read splits ahead, and returns nil if it doesn't reply.
    func inspect(
        _ order: InspectionOrder,
        on node: ReplicaID,
        isCancelled: @escaping @Sendable () -> Bool
    ) -> NodeReply? {
        let survey = FileSurvey(self.node) { self.isAwaited($0) && !isCancelled() }
        return survey.ask(.inspect(order), of: [node], milliseconds: Self.listMilliseconds)[node]
    }

    /// The nodes that see a directory as this one does: they see something there that nobody else can have made.
    func sharing(_ directory: String, among nodes: [ReplicaID]) -> Set<ReplicaID> {
        let path = "\(directory)/.weir-mark-\(String(SystemEntropy().next(), radix: 16))"
        let disk = LocalDisk()
        guard (try? disk.createDirectory(path)) != nil else { return [] }
        defer { disk.removeTree(path) }
        let replies = self.ask(.hasDirectory(path), of: nodes)
        return Set(replies.filter { if case .done = $0.value { true } else { false } }.keys)
    }

    /// - Returns: Nil where another list took its place while it was taken, or nothing came.
    private func take(_ order: ListOrder, from node: ReplicaID) -> Result<[Split], FileBlindness>? {
        var splits: [Split] = []
        var digest: UInt64?
        while true {
            let question = NodeQuestion.files(order, from: splits.count)
            let reply = self.ask(question, of: [node], milliseconds: Self.listMilliseconds)[node]
            if case .unseen(let reason) = reply { return .failure(FileBlindness(reason: reason)) }
            guard case .splits(let page, let count, let list) = reply, digest == nil || digest == list,
                !page.isEmpty || count == splits.count
            else { return nil }
            digest = list
            splits += page
            if splits.count == count { return .success(splits) }
        }
    }

    /// The last splits of some files: whoever has them has the files to their ends.
    static func sample(of splits: [Split]) -> [Split] {
        let last = splits.indices.filter { index in
            index + 1 == splits.count || splits[index + 1].resource != splits[index].resource
        }
        let count = min(last.count, Self.sampleCount)
        return (0..<count).map { splits[last[count == 1 ? 0 : $0 * (last.count - 1) / (count - 1)]] }
    }

    // MARK: For requests

    /// What nodes see of what a program reads.
    package func locality(of program: ProgramReview, among nodes: [ReplicaID]) async -> InputLocality {
        let inputs = program.inputs
        guard !inputs.isEmpty else { return InputLocality([], nodes: nodes, replies: [:]) }
        let question = NodeQuestion.find(inputs).bytes
        let answers = await self.node.ask(question, of: nodes, .jobs, milliseconds: Self.lookMilliseconds)
        return InputLocality(inputs, nodes: nodes, replies: answers.compactMapValues { try? NodeReply($0) })
    }

    /// What came of asking for the output of a job.
    package enum Results: Sendable {
        case page(JobOutput.Page)
        /// A node that should have it says why it doesn't.
        case missing(String)
        /// Nobody says anything.
        case silence
    }

    /// Some lines of what a job has written, from a node that may see them alone: where its program ran, or its manager.
    ///
    /// `byteCount` is how much a batch job wrote; nil for a stream.
    package func results(
        of job: JobCatalog.Job,
        in directory: String,
        holding byteCount: Int64?,
        from place: JobOutput.Place
    ) async -> Results {
        let question = NodeQuestion.results(directory, holding: byteCount, from: place).bytes
        var results = Results.silence
        for target in [byteCount == nil ? job.workers.first : nil, job.manager].compactMap(\.self) {
            let answer = try? await self.node.ask(question, of: target, .jobs, milliseconds: Self.lookMilliseconds)
            switch answer.flatMap({ try? NodeReply($0) }) {
            case .page(let lines, let next):
                if let next = JobOutput.Place(next) { return .page(JobOutput.Page(lines: lines, next: next)) }
            case .unseen(let reason): results = .missing("node \(target) says: \(reason)")
            default: continue
            }
        }
        return results
    }
}

/// Why a node doesn't see an input.
struct FileBlindness: Error, Hashable {
    let reason: String
}
