import Testing

@testable import KafkaConnector

/// Tests of which markers a delivery accepts when it reconnects.
@Suite struct MarkerOwnershipTests {
    /// An ownership that has committed checkpoint 4, and does not know the outcome of checkpoint 5.
    private static var ownership: MarkerOwnership {
        var ownership = MarkerOwnership(writer: "me")
        ownership.didRead(DeliveryMarker(checkpoint: 3, writer: "predecessor"))
        ownership.didCommit(4)
        ownership.willCommit(5)
        return ownership
    }

    @Test func `the first session accepts the marker of any run`() {
        #expect(MarkerOwnership(writer: "me").accepts(DeliveryMarker(checkpoint: 9, writer: "other")))
    }

    @Test(arguments: [4, 5] as [Int64])
    func `both outcomes of a commit in doubt are accepted`(checkpoint: Int64) {
        #expect(Self.ownership.accepts(DeliveryMarker(checkpoint: checkpoint, writer: "me")))
    }

    @Test(arguments: [4, 5, 6] as [Int64])
    func `a marker of another run is refused even if it has the expected number`(checkpoint: Int64) {
        #expect(!Self.ownership.accepts(DeliveryMarker(checkpoint: checkpoint, writer: "other")))
    }

    @Test func `a marker without metadata is accepted or refused by its number`() {
        let accepted = (4...6).filter { Self.ownership.accepts(DeliveryMarker(checkpoint: Int64($0), writer: "")) }

        #expect(accepted == [4, 5])
    }
}
