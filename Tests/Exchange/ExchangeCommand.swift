import Glibc
import Platform
import SecureChannels
import WorkerService

/// One end of a channel between two workers, for `scripts/bench-cluster`, which starts both.
///
/// usage: exchange receive [DATA], exchange send PORT MIB [DATA]
///
/// The receiving end prints its port, and at the end the bytes and seconds between the first batch and the last. DATA is the
/// data directory of a node, whose credentials secure the channel.
@main
enum ExchangeCommand {
    static func main() throws {
        HeapMemory.returnLargeBlocks()
        let arguments = Array(CommandLine.arguments.dropFirst())
        switch (arguments.first, arguments.count) {
        case ("receive", 1...2): try Self.receive(try Self.trial(arguments.dropFirst().first))
        case ("send", 3...4):
            guard let port = Int(arguments[1]), let size = Int(arguments[2]) else { Self.fail() }
            try Self.trial(arguments.dropFirst(3).first).send(byteCount: size << 20, to: port)
        default: Self.fail()
        }
    }

    private static func trial(_ dataDirectory: String?) throws -> ExchangeTrial {
        guard let dataDirectory else { return ExchangeTrial(nil) }
        guard let security = try NodeTLS.load(dataDirectory: dataDirectory, clock: SystemWallClock()) else {
            Self.fail()
        }
        return ExchangeTrial(security)
    }

    private static func receive(_ trial: ExchangeTrial) throws {
        let metrics = try trial.receive(clock: SystemMonotonicClock()) { port in
            print(port)
            fflush(nil)
        }
        print(metrics.byteCount, metrics.duration / .seconds(1))
    }

    private static func fail() -> Never {
        print("usage: exchange receive [DATA], exchange send PORT MIB [DATA]")
        exit(64)
    }
}
