import CoreTypes
import JobsCore
import Testing

@testable import JobExecution
@testable import JobManagement

@Suite struct NewestOrdersTests {
    private static func order(
        _ number: UInt64,
        _ stream: String,
        isForWorker: Bool = false
    ) -> StreamSupervisor.CopyOrder {
        let checkpoint = StreamCheckpoint(job: 7, stream: stream, number: 1, digest: 1, holders: [])
        var order = StreamSupervisor.CopyOrder(number: number, node: ReplicaID(node: 1), checkpoints: [checkpoint])
        order.isForWorker = isForWorker
        return order
    }

    @Test func `an order of a manager that was overtaken is refused, whatever its number`() {
        var orders = NewestOrders(epoch: 5)

        let isFirstAdmitted = orders.admit(Self.order(9, "a"), epoch: 5)
        let isNewerAdmitted = orders.admit(Self.order(1, "a"), epoch: 6)
        let isOldAdmitted = orders.admit(Self.order(10, "a"), epoch: 5)

        #expect(isFirstAdmitted && isNewerAdmitted && !isOldAdmitted)
    }

    @Test func `a late order is refused behind a newer one for its stream or for a worker, and others aren't`() {
        var orders = NewestOrders(epoch: 5)
        _ = orders.admit(Self.order(4, "a"), epoch: 5)

        let isLateAdmitted = orders.admit(Self.order(3, "a"), epoch: 5)
        let isOtherAdmitted = orders.admit(Self.order(3, "b"), epoch: 5)
        _ = orders.admit(Self.order(6, "a", isForWorker: true), epoch: 5)
        let isBehindWorkerAdmitted = orders.admit(Self.order(5, "b"), epoch: 5)

        #expect(!isLateAdmitted && isOtherAdmitted && !isBehindWorkerAdmitted)
    }
}
