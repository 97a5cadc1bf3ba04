internal import ClusterMessages
internal import ClusterService
internal import CoreTypes
internal import JobsCore
internal import Platform

/// A command from a job's manager to a node to start or terminate a worker process.
struct WorkerProcessCommand: Hashable, Sendable {
    /// The worker ID that the manager and the hosting node share.
    var number: UInt64

    /// Whether the command terminates the worker instead of starting it.
    var isEnd = false

    /// The worker's index within its job.
    ///
    /// `incarnation` distinguishes successive workers with the same index.
    var place = 0
    var incarnation = 0

    /// The host of the worker's manager.
    ///
    /// The worker connects to it at `port` and authenticates with `token`.
    var host = ""
    var port = 0
    var token = ""

    /// The job that the worker belongs to.
    var job: UInt64 = 0

    /// Whether the worker runs the job's entire program instead of subtasks.
    var isProgram = false

    /// Whether the program may run in a process with others.
    var mayShare: Bool = false

    /// Whether some node runs an earlier release, as the node that receives the command knows; it is not sent.
    var isClusterMixed = false

    init(number: UInt64) {
        self.number = number
    }
}

/// A message between nodes about a worker process.
enum WorkerMessage: Hashable, Sendable {
    case order(WorkerProcessCommand)
    /// A status report about a worker that the recipient requested.
    ///
    /// `end` is nil while the worker is running.
    case event(of: UInt64, end: ProcessEnd?)

    /// Decodes a message, or returns nil if the bytes are not a worker message.
    init?(_ bytes: [UInt8]) {
        guard let message = try? Weir_Cluster_ClusterMessage(serializedBytes: bytes) else { return nil }
        switch message.payload {
        case .workerOrder(let order): self = .order(WorkerProcessCommand(order))
        case .workerEvent(let event):
            self = .event(of: event.number, end: event.isRunning ? nil : ProcessEnd(text: event.end))
        default: return nil
        }
    }

    var bytes: [UInt8] {
        var message = Weir_Cluster_ClusterMessage()
        switch self {
        case .order(let order): message.workerOrder = order.message
        case .event(let number, let end):
            message.workerEvent = .with {
                ($0.number, $0.isRunning, $0.end) = (number, end == nil, end?.wireText ?? "")
            }
        }
        // Serialisation can fail only for messages with required fields.
        return message.serializedBytes()
    }
}

extension WorkerProcessCommand {
    fileprivate init(_ order: Weir_Cluster_WorkerOrder) {
        self.number = order.number
        self.isEnd = order.isEnd
        self.place = Int(order.place)
        self.incarnation = Int(order.incarnation)
        self.host = order.host
        self.port = Int(order.port)
        self.token = order.token
        self.job = order.job
        self.isProgram = order.isProgram
        self.mayShare = order.mayShare
    }

    fileprivate var message: Weir_Cluster_WorkerOrder {
        .with {
            $0.number = self.number
            $0.isEnd = self.isEnd
            $0.place = UInt32(self.place)
            $0.incarnation = UInt32(self.incarnation)
            $0.host = self.host
            $0.port = UInt32(self.port)
            $0.token = self.token
            $0.job = self.job
            $0.isProgram = self.isProgram
            $0.mayShare = self.mayShare
        }
    }
}

extension ClusterNode {
    /// Sends a worker message to a node, which may be this node.
    ///
    /// The message may be lost.
    func notify(_ message: WorkerMessage, to node: ReplicaID) { self.notify(message.bytes, to: node, of: .jobs) }
}
