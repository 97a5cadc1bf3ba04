import CoreTypes
import Testing

@testable import HTTPConnector

extension DeliveryQueue {
    fileprivate mutating func append(_ text: String) -> Bool {
        unsafe Array((text + "\n").utf8).withUnsafeBytes { unsafe self.append($0) }
    }
}

@Suite struct DeliveryQueueTests {
    /// A server that accepts, refuses or loses requests, and the timers of a writer.
    private struct World {
        var queue: DeliveryQueue
        var request: (number: UInt64, body: [UInt8])?
        var timers: [DeliveryQueue.Input] = []
        var bodies: [UInt64: [UInt8]] = [:]
        var accepted: [Int] = []

        mutating func step(_ input: DeliveryQueue.Input) {
            for effect in self.queue.step(input) {
                switch effect {
                case .send(let number, let body):
                    #expect(self.request == nil && !self.timers.contains(.backoffElapsed))
                    #expect(self.bodies[number] ?? body == body, "a retry has the same body")
                    #expect(body.count <= 12)
                    self.bodies[number] = body
                    self.request = (number, body)
                case .linger: self.timers.append(.lingerElapsed)
                case .backOff: self.timers.append(.backoffElapsed)
                case .fail: Issue.record("no time passes, so the retries do not run out")
                case .wake: break
                }
            }
        }

        mutating func respond(accepting: Bool) {
            guard let body = self.request.take()?.body else { return }
            let numbers = String(decoding: body, as: UTF8.self).split { !$0.isNumber }.compactMap { Int($0) }
            #expect((1...4).contains(numbers.count))
            if accepting { self.accepted += numbers }
            self.step(.completed(accepting ? .accepted : .transient("", retryAfterMilliseconds: nil), milliseconds: 0))
        }
    }

    @Test(arguments: UInt64(0)..<30)
    func `every record is accepted in order, whatever fails`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let limits = DeliveryQueue.Limits(batchRecordCount: 4, batchBytes: 12, lingerMilliseconds: Int64(seed % 2))
        let framings: [DeliveryQueue.Framing] = [.array, .lines, .single]
        var world = World(queue: DeliveryQueue(framing: framings[Int(seed % 3)], limits: limits, seed: seed))
        var count = 0

        for _ in 0..<300 {
            switch random.next(in: 0..<8) {
            case 0, 1:
                for _ in 0..<random.next(in: 1..<6) where world.queue.append("\(count)") { count += 1 }
                world.step(.appended)
            case 2: world.step(.flush)
            case 3, 4: if !world.timers.isEmpty { world.step(world.timers.removeFirst()) }
            default: world.respond(accepting: random.chance(percent: 70))
            }
            #expect(world.queue.isEmpty == (world.accepted.count == count))
            #expect(count - world.accepted.count <= 4 * (DeliveryQueue.sealedLimit + 1))
        }
        // The rest arrives without a flush.
        while world.request != nil || !world.timers.isEmpty {
            if world.timers.isEmpty { world.respond(accepting: true) } else { world.step(world.timers.removeFirst()) }
        }

        #expect(world.accepted == Array(0..<count))
    }

    @Test func `the backoff doubles up to its limit`() {
        var queue = Self.sending(DeliveryQueue.Limits(backoffMilliseconds: 1_000))
        let ceilings: [Int64] = [100, 200, 400, 800] + Array(repeating: 1_000, count: 70)

        for ceiling in ceilings {
            let delay = Self.delay(&queue, retryAfter: nil)
            #expect((ceiling / 2...ceiling).contains(delay ?? 0))
        }
    }

    @Test func `the server can lengthen the backoff, up to an hour`() {
        var queue = Self.sending(DeliveryQueue.Limits(backoffMilliseconds: 1_000))

        #expect(Self.delay(&queue, retryAfter: 90_000) == 90_000)
        #expect(Self.delay(&queue, retryAfter: .max) == 3_600_000)
        #expect(Self.delay(&queue, retryAfter: 0) ?? 0 >= 200)
    }

    @Test func `a batch that fails for too long fails the stream and stays undelivered`() {
        var queue = Self.sending(DeliveryQueue.Limits(retryMilliseconds: 5_000))
        _ = Self.delay(&queue, retryAfter: nil)

        let effects = queue.step(.completed(.transient("down", retryAfterMilliseconds: nil), milliseconds: 5_000))

        let text = "delivery of a batch was abandoned at attempt 2, after 5 s (see :retry-for): down"
        #expect(effects == [.fail(text, isPermanent: false), .wake])
        #expect(!queue.isEmpty)
    }

    private static func sending(_ limits: DeliveryQueue.Limits) -> DeliveryQueue {
        var queue = DeliveryQueue(framing: .array, limits: limits, seed: 1)
        _ = queue.append("1")
        _ = queue.step(.appended)
        return queue
    }

    private static func delay(_ queue: inout DeliveryQueue, retryAfter: Int64?) -> Int64? {
        let effects = queue.step(.completed(.transient("", retryAfterMilliseconds: retryAfter), milliseconds: 0))
        _ = queue.step(.backoffElapsed)
        guard case .backOff(let delay, _) = effects.first else { return nil }
        return delay
    }
}
