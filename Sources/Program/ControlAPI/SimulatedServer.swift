import ClusterService
import EventLoops
import HTTPTypes
import Hummingbird
import HummingbirdCore
import Logging
import NIOCore

/// The loop that accepts HTTP connections in a simulation, because Hummingbird's own needs real sockets.
enum SimulatedServer {
    /// Serves until the listening channel is closed or the task is cancelled.
    static func run(
        _ routes: some HTTPResponder<ControlContext>,
        on address: NodeAddress,
        logger: Logger,
        makeChannel: (@escaping HTTPChannelHandler.Responder) -> some ServerChildChannel,
        onRunning: @Sendable (any Channel) async -> Void
    ) async throws {
        let served = makeChannel { (request, writer: consuming ResponseWriter, channel) in
            let response = try await routes.respond(to: request, context: ControlContext(on: channel, logger: logger))
            try await writer.write(response: response.head, body: response.body)
        }
        let (accepted, queue) = AsyncStream<@Sendable () async -> Void>.makeStream()
        let listener = try await TCPOptions().listen(on: address.host, port: address.port, loop: Loops.shared) {
            served.setup(channel: $0, logger: logger).map { connection in
                _ = queue.yield { await served.handle(value: connection, logger: logger) }
            }
        }.get()
        listener.closeFuture.whenComplete { _ in queue.finish() }
        await onRunning(listener)
        await withDiscardingTaskGroup { group in
            for await serve in accepted { group.addTask { await serve() } }
        }
    }
}
