internal import ClusterMessages
internal import ClusterService
internal import CoreTypes
internal import JobsCore
internal import Platform

/// What the manager of a job wants of a node: a worker process to start, or to end.
struct WorkerOrder: Hashable, Sendable {
    /// Names the worker between the two nodes.
    var number: UInt64

    /// To end it; else to start it.
    var isEnd = false

    /// Where in its job the worker is, and which one in that place.
    var place = 0
    var life = 0

    /// Where it finds its manager, and the secret by which it is known there.
    var host = ""
    var port = 0
    var token = ""

    /// The job that it is for.
    var job: UInt64 = 0

    /// Whether it runs the job's program as a whole, and not subtasks.
    var isProgram = false

    init(number: UInt64) {
        self.number = number
    }
}

/// What nodes say to each other about worker processes.
enum WorkerMessage: Hashable, Sendable {
    case order(WorkerOrder)
    /// The worker of an order runs, or has ended, and how.
    case news(of: UInt64, end: ProcessEnd?)

    /// Nil for what isn't one.
    init?(_ bytes: [UInt8]) {
        guard let message = try? Weir_Cluster_ClusterMessage(serializedBytes: bytes) else { return nil }
        switch message.payload {
        case .workerOrder(let order): self = .order(WorkerOrder(order))
        case .workerNews(let news):
            self = .news(of: news.number, end: news.isRunning ? nil : ProcessEnd(text: news.end))
        default: return nil
        }
    }

    var bytes: [UInt8] {
        var message = Weir_Cluster_ClusterMessage()
        switch self {
        case .order(let order): message.workerOrder = order.message
        case .news(let number, let end):
            message.workerNews = .with { ($0.number, $0.isRunning, $0.end) = (number, end == nil, end?.text ?? "") }
        }
        // Only messages with required fields can fail.
        return message.serializedBytes()
    }
}

extension WorkerOrder {
    fileprivate init(_ order: Weir_Cluster_WorkerOrder) {
        self.number = order.number
        self.isEnd = order.isEnd
        self.place = Int(order.place)
        self.life = Int(order.life)
        self.host = order.host
        self.port = Int(order.port)
        self.token = order.token
        self.job = order.job
        self.isProgram = order.isProgram
    }

    fileprivate var message: Weir_Cluster_WorkerOrder {
        .with {
            $0.number = self.number
            $0.isEnd = self.isEnd
            $0.place = UInt32(self.place)
            $0.life = UInt32(self.life)
            $0.host = self.host
            $0.port = UInt32(self.port)
            $0.token = self.token
            $0.job = self.job
            $0.isProgram = self.isProgram
        }
    }
}

extension ClusterNode {
    /// Says something about workers to a node, which may be this one; it can be lost.
    func tell(_ message: WorkerMessage, to node: ReplicaID) { self.tell(message.bytes, to: node, of: .jobs) }
}
