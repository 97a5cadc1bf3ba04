internal import ClusterService
internal import CoreTypes
internal import JobsCore

/// The requests of the jobs service, whose reply is nil or omitted if a node does not respond in time.
extension ClusterNode {
    nonisolated func post(
        _ request: NodeRequest,
        to target: ReplicaID,
        milliseconds: Int64,
        receive: @escaping @Sendable (NodeReply?) -> Void = { _ in }
    ) {
        self.post { [bytes = request.bytes] node in
            node.ask(bytes, of: target, .jobs, milliseconds: milliseconds) {
                receive((try? $0.get()).map(NodeReply.init(received:)))
            }
        }
    }

    nonisolated func post(_ command: JobCommand, finish: @escaping @Sendable (_ isApplied: Bool) -> Void) {
        self.post { $0.call(.command(command.encoded), group: JobCatalog.group) { finish((try? $0.get()) != nil) } }
    }

    nonisolated func ask(
        _ request: NodeRequest,
        of targets: [ReplicaID],
        milliseconds: Int64
    ) async -> [ReplicaID: NodeReply] {
        await self.ask(request.bytes, of: targets, .jobs, milliseconds: milliseconds).compactMapValues {
            try? NodeReply($0)
        }
    }
}
