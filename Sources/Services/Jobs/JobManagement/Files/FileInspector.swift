internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import Environment
internal import JobExecution
internal import Locks
internal import Platform
internal import WireFormat
internal import WorkerService

/// A request that asks a node to scan CSV splits so that column types can be inferred before a job starts.
struct InspectionCommand: Hashable, Sendable, MessageField {
    /// A random request ID chosen by the sender.
    ///
    /// Retries use the same ID.
    let number: UInt64
    let listing: FileListing
    let request: InspectionRequest
    let splits: [Split]

    func write(to writer: inout MessageWriter) {
        writer.write(self.number)
        self.listing.write(to: &writer)
        self.request.write(to: &writer)
        writer.write(self.splits) { split, writer in split.write(to: &writer) }
    }
}

extension InspectionCommand {
    init(from reader: inout MessageReader) throws(MessageError) {
        self.init(
            number: try reader.read(),
            listing: try FileListing(from: &reader),
            request: try InspectionRequest(from: &reader),
            splits: try reader.readArray { reader throws(MessageError) in try Split(from: &reader) }
        )
    }
}

/// A service that scans this node's files for type inference on behalf of job managers on other nodes.
///
/// Isolation: any thread. It reads on its own thread.
final class FileInspector: Sendable {
    private struct PendingInspection {
        var askedAt: Duration
        var reply = NodeReply.working
    }

    /// The maximum number of pending requests.
    ///
    /// New requests are accepted once earlier ones have expired.
    private static let requestLimit = 256

    /// The time after which a request is abandoned unless the manager polls it again.
    ///
    /// A manager polls every few seconds.
    private static let expiry = Duration.seconds(30)

    private let connectors: any ConnectorResolver
    private let thread: WorkThread
    private let clock = SystemMonotonicClock()
    private let commands = Mutex<[UInt64: PendingInspection]>([:])

    init(_ connectors: any ConnectorResolver) throws(EnvironmentError) {
        self.connectors = connectors
        self.thread = try WorkThread(name: "weir-infer")
    }

    func close() {
        self.commands.withLock { $0.removeAll() }
        self.thread.close()
    }

    /// Replies with the encoded ``TableEvidence``.
    ///
    /// Until the result is ready, the reply to each poll is ``NodeReply/working``.
    func inspect(_ order: InspectionCommand, _ give: @escaping @Sendable (NodeReply) -> Void) {
        let now = self.clock.now
        let known = self.commands.withLock { commands -> NodeReply? in
            commands = commands.filter { now - $0.value.askedAt <= Self.expiry }
            let reply = commands[order.number]?.reply
            guard reply != nil || commands.count < Self.requestLimit else { return .working }
            commands[order.number, default: PendingInspection(askedAt: now)].askedAt = now
            return reply
        }
        if let known { return give(known) }
        self.thread.post {
            let reply = self.reply(to: order)
            self.commands.withLock { $0[order.number]?.reply = reply }
            give(reply)
        }
    }

    private func reply(to order: InspectionCommand) -> NodeReply {
        do throws(ConnectorError) {
            let source = try self.connectors.makeSource(order.request.applied(to: order.listing.input.settings))
            let scan = TableScan(source, order.request.inspection, threadCount: 1) { [number = order.number] in
                self.commands.withLock { $0[number].map { self.clock.now - $0.askedAt > Self.expiry } ?? true }
            }
            return .bytes(try scan.evidence(of: order.splits).bytes)
        } catch {
            return .unseen(error.message)
        }
    }
}

/// A client that collects type inference results from the nodes that can see the input files.
struct SpreadInspection: SpreadScanner {
    let input: FilePatterns
    let files: ClusterFiles

    func evidence(
        of splits: [Split],
        _ request: InspectionRequest,
        local: TableScan,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> TableEvidence? {
        let own = try self.files.roster().own
        // A node scans only plain paths, so this process reads the files that are named after their nodes.
        let bySite = Dictionary(grouping: splits) { split -> Set<ReplicaID> in
            NodePath(split.resource) == nil ? self.files.holders(of: split.resource) ?? [own] : [own]
        }
        var evidence = TableEvidence()
        for (nodes, splits) in bySite {
            if nodes.contains(own) {
                evidence.merge(try local.evidence(of: splits))
                continue
            }
            for start in stride(from: 0, to: splits.count, by: FileViewer.pageCount) {
                let order = InspectionCommand(
                    number: SystemEntropy().next(),
                    listing: FileListing(input: self.input, framing: .stream, targetBytes: .max),
                    request: request,
                    splits: Array(splits[start...].prefix(FileViewer.pageCount))
                )
                guard let page = try self.ask(nodes.sorted(), order, isCancelled: local.isCancelled) else {
                    note(
                        "types are inferred for each file separately and may differ, because node "
                            + "\(nodes.sorted().list) runs an older version; specify the types, as in :types {:price "
                            + "'float}"
                    )
                    return nil
                }
                evidence.merge(page)
            }
        }
        return evidence
    }

    /// Tries each node in turn, and returns nil if the nodes that reply do not support the request.
    private func ask(
        _ nodes: [ReplicaID],
        _ order: InspectionCommand,
        isCancelled: @escaping @Sendable () -> Bool
    ) throws(ConnectorError) -> TableEvidence? {
        var hasOldNode = false
        var survey = self.files.listings
        survey.isAwaited = { [isAwaited = survey.isAwaited] in isAwaited($0) && !isCancelled() }
        for node in nodes {
            switch survey.ask(.inspect(order), of: [node])[node] {
            case .bytes(let bytes): if let evidence = TableEvidence(bytes: bytes) { return evidence }
            case .unseen(let reason): throw .reported(reason, by: node)
            case .problem: hasOldNode = true
            default: if isCancelled() { throw TableScan.cancellation }
            }
        }
        if hasOldNode { return nil }
        let message =
            "cannot infer the types of '\(self.input.summary)': node \(nodes.list) has some of its files and is not "
            + "responding; submit the job again"
        throw ConnectorError(.external, retry: .never, message)
    }
}
