import CoreTypes
import JobsCore
import Testing

@testable import JobExecution
@testable import JobManagement

@Suite struct NewestCopyCommandsTests {
    private static func order(
        _ number: UInt64,
        _ stream: String,
        isForWorker: Bool = false
    ) -> StreamSupervisor.CopyCommand {
        let checkpoint = StreamCheckpoint(job: 7, stream: stream, number: 1, digest: 1, holders: [])
        var order = StreamSupervisor.CopyCommand(number: number, node: ReplicaID(node: 1), checkpoints: [checkpoint])
        order.isForWorker = isForWorker
        return order
    }

    @Test func `a command from a superseded manager is refused, whatever its number`() {
        var commands = NewestCopyCommands(epoch: 5)

        let isFirstAdmitted = commands.admit(Self.order(9, "a"), epoch: 5)
        let isNewerAdmitted = commands.admit(Self.order(1, "a"), epoch: 6)
        let isOldAdmitted = commands.admit(Self.order(10, "a"), epoch: 5)

        #expect(isFirstAdmitted && isNewerAdmitted && !isOldAdmitted)
    }

    @Test func `a late command is refused only after a newer one for its stream or for a worker`() {
        var commands = NewestCopyCommands(epoch: 5)
        _ = commands.admit(Self.order(4, "a"), epoch: 5)

        let isLateAdmitted = commands.admit(Self.order(3, "a"), epoch: 5)
        let isOtherAdmitted = commands.admit(Self.order(3, "b"), epoch: 5)
        _ = commands.admit(Self.order(6, "a", isForWorker: true), epoch: 5)
        let isBehindWorkerAdmitted = commands.admit(Self.order(5, "b"), epoch: 5)

        #expect(!isLateAdmitted && isOtherAdmitted && !isBehindWorkerAdmitted)
    }
}
