internal import Engine
internal import JobsCore
internal import Platform

/// The destination for elements sent to one subtask of the next stage.
///
/// That subtask may run in any process.
///
/// Isolation: the producer's thread.
protocol ElementTarget: Sendable {
    /// Offers an element, and returns false if the channel is full.
    ///
    /// The producer is signalled when there is space again.
    func offer(_ element: StreamElement) -> Bool

    /// Adds elements even if the channel is full.
    ///
    /// This is used for a barrier and the elements queued ahead of it.
    func push(_ elements: [StreamElement])
}

/// One input channel of a subtask in this process.
struct InboxChannel: ElementTarget {
    let inbox: StreamInbox
    let number: Int

    func offer(_ element: StreamElement) -> Bool { self.inbox.offer(element, channel: self.number) }

    func push(_ elements: [StreamElement]) { self.inbox.push(elements, channel: self.number) }
}

/// The channels between a stream's subtasks that start or end in this process.
struct StreamChannels: Sendable {
    let share: StreamShare

    /// The inboxes, indexed by downstream stage and then by local subtask.
    private let inboxes: [[StreamInbox]]

    /// The stage and port that each edge leads to.
    ///
    /// Edges to sinks have no channels.
    private let ports: [Int: (stage: Int, port: Int)]

    /// The outlets to subtasks in other processes, keyed by ``StreamShare/channel(_:to:from:)``.
    let outlets: [Int: ElementOutlet]

    /// The maximum numbers of elements and bytes that are queued in each channel.
    private static let countLimit = 16
    static let bytesLimit = 1 << 20

    /// Creates the channels.
    ///
    /// `inputs` lists the edges into each stage. An inbox has one channel for each port and producer.
    /// `wakeups` belong to this process's threads, one for each local subtask of a stage.
    init(inputs: [[Int]], share: StreamShare, wakeups: [Wakeup]) {
        let own = share.subtasks
        let producers = (0..<share.parallelism).map { own.contains($0) ? wakeups[$0 - own.lowerBound] : nil }
        self.share = share
        var ports: [Int: (stage: Int, port: Int)] = [:]
        for (stage, edges) in inputs.enumerated() {
            for (port, edge) in edges.enumerated() { ports[edge] = (stage, port) }
        }
        self.ports = ports
        self.inboxes = inputs.map { edges in
            wakeups.map { wakeup in
                StreamInbox(
                    producers: edges.flatMap { _ in producers },
                    consumer: wakeup,
                    countLimit: Self.countLimit,
                    bytesLimit: Self.bytesLimit
                )
            }
        }
        var outlets: [Int: ElementOutlet] = [:]
        for edge in ports.keys {
            for consumer in 0..<share.parallelism where !own.contains(consumer) {
                for producer in own {
                    let channel = share.channel(edge, to: consumer, from: producer)
                    let wakeup = wakeups[producer - own.lowerBound]
                    outlets[channel] = ElementOutlet(
                        channel: channel,
                        place: share.place(of: consumer),
                        producer: wakeup
                    )
                }
            }
        }
        self.outlets = outlets
    }

    /// Whether all subtasks of the stream are in this process.
    var areAllHere: Bool { self.outlets.isEmpty }

    /// Returns the inbox of a local subtask.
    func inbox(_ stage: Int, _ subtask: Int) -> StreamInbox {
        self.inboxes[stage][subtask - self.share.subtasks.lowerBound]
    }

    /// Returns the routes from a local subtask to the downstream subtasks of an edge.
    func targets(_ edge: Int, from producer: Int) -> [any ElementTarget] {
        guard let (stage, port) = self.ports[edge] else { preconditionFailure("the edge must lead to a stage") }
        return (0..<self.share.parallelism).map { consumer in
            if let outlet = self.outlets[self.share.channel(edge, to: consumer, from: producer)] { return outlet }
            return InboxChannel(inbox: self.inbox(stage, consumer), number: port * self.share.parallelism + producer)
        }
    }

    /// Returns the destination inbox and its channel number for each channel that comes from the given process.
    func inputs(from place: Int) -> [Int: (inbox: StreamInbox, number: Int)] {
        var inputs: [Int: (inbox: StreamInbox, number: Int)] = [:]
        for (edge, (stage, port)) in self.ports {
            for consumer in self.share.subtasks {
                for producer in self.share.subtasks(at: place) {
                    let channel = self.share.channel(edge, to: consumer, from: producer)
                    inputs[channel] = (self.inbox(stage, consumer), port * self.share.parallelism + producer)
                }
            }
        }
        return inputs
    }
}
