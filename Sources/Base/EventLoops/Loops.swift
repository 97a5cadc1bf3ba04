package import NIOCore
internal import NIOPosix
package import Platform

/// A simulated operating system that also provides event loops.
package protocol SimulatedLoops: SimulatedSystem {
    /// The loop that stands for SwiftNIO's singleton in the calling process.
    var sharedLoop: any EventLoop { get }

    func makeLoop() -> any EventLoop

    func connect(
        to host: String,
        port: Int,
        _ options: TCPOptions,
        on loop: any EventLoop,
        prepare: @escaping TCPOptions.Preparation
    ) -> EventLoopFuture<any Channel>

    func listen(
        on host: String,
        port: Int,
        _ options: TCPOptions,
        loop: any EventLoop,
        prepare: @escaping TCPOptions.Preparation
    ) -> EventLoopFuture<any Channel>

    /// Takes the connection from a channel, so that it stays open when the channel is closed.
    func takeSocket(of channel: any Channel) -> (any SimulatedSocket)?
}

/// The source of event loops, which are SwiftNIO's unless the process is simulated.
package enum Loops {
    package static var simulated: (any SimulatedLoops)? {
        OperatingSystem.simulated.flatMap { $0 as? any SimulatedLoops }
    }

    /// One of the loops that the whole process shares.
    package static var shared: any EventLoop {
        self.simulated?.sharedLoop ?? MultiThreadedEventLoopGroup.singleton.next()
    }

    /// Starts a group of one loop, which the caller must shut down.
    package static func makeGroup() -> any EventLoopGroup {
        if let simulated { simulated.makeLoop() } else { MultiThreadedEventLoopGroup(numberOfThreads: 1) }
    }
}

extension EventLoopFuture where Value: Sendable {
    /// Blocks until the future has completed; unlike `wait()`, it lets a simulation run other threads.
    package func waitForResult() throws -> Value {
        guard OperatingSystem.simulated != nil else { return try self.wait() }
        let result = AwaitedValue<Result<Value, any Error>>()
        self.whenComplete(result.give)
        return try result.take().get()
    }
}

extension EventLoopGroup {
    /// Closes the group's channels and waits for its threads, unless it has already been shut down.
    package func shutDownAndWait() {
        guard OperatingSystem.simulated != nil else {
            try? self.syncShutdownGracefully()
            return
        }
        let end = Wakeup()
        self.shutdownGracefully { _ in end.signal() }
        end.wait()
    }
}
