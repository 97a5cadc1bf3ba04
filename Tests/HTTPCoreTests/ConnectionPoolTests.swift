import CoreTypes
import Foundation
import HTTPCore
import Testing

@Suite struct ConnectionPoolTests {
    /// Tracks the connections and calls that the effects of a pool describe.
    private struct Model {
        var limits = ConnectionPool.Limits()
        var pool: ConnectionPool
        var origins: [UInt64: Origin] = [:]
        var busy: [UInt64] = []
        var idle: [UInt64] = []
        var waiting: [(call: UInt64, origin: Origin)] = []

        init() {
            (self.limits.connectionCount, self.limits.connectionCountPerOrigin) = (4, 2)
            (self.limits.waitingCount, self.limits.waitingCountPerOrigin) = (5, 3)
            self.pool = ConnectionPool(limits: self.limits)
        }

        mutating func step(_ input: ConnectionPool.Input) throws {
            switch input {
            case .acquire(let call, let origin): self.waiting.append((call, origin))
            case .cancel(let call, _): self.waiting.removeAll { $0.call == call }
            case .release(let id):
                self.busy.removeAll { $0 == id }
                self.idle.append(id)
            case .remove(let id): self.remove(id)
            }
            for effect in self.pool.step(input) { try self.apply(effect) }
            self.check()
        }

        private mutating func apply(_ effect: ConnectionPool.Effect) throws {
            switch effect {
            case .open(let id, let call):
                self.origins[id] = try self.admit(call)
                self.busy.append(id)
            case .reuse(let id, let call):
                let origin = try self.admit(call)
                #expect(self.idle.contains(id) && self.origins[id] == origin)
                self.idle.removeAll { $0 == id }
                self.busy.append(id)
            case .evict(let id):
                #expect(self.idle.contains(id))
                self.remove(id)
            case .refuse(let call):
                let last = self.waiting.removeLast()
                let isFull = self.waiting.count == 5 || self.waiting.count { $0.origin == last.origin } == 3
                #expect(last.call == call && isFull)
            }
        }

        private mutating func admit(_ call: UInt64) throws -> Origin {
            let index = try #require(self.waiting.firstIndex { $0.call == call })
            let origin = self.waiting.remove(at: index).origin
            #expect(self.waiting[..<index].allSatisfy { $0.origin != origin }, "calls to one origin keep their order")
            return origin
        }

        private mutating func remove(_ id: UInt64) {
            self.busy.removeAll { $0 == id }
            self.idle.removeAll { $0 == id }
            self.origins[id] = nil
        }

        private func check() {
            let counts = Dictionary(self.origins.values.map { ($0, 1) }, uniquingKeysWith: +)
            let isBounded = self.origins.count <= 4 && self.waiting.count <= 5 && counts.values.allSatisfy { $0 <= 2 }
            #expect(isBounded)
            for (_, origin) in self.waiting {
                let isSaturated = self.busy.count == 4 || self.busy.count { self.origins[$0] == origin } == 2
                #expect(isSaturated, "a call waits only if a limit requires it")
            }
        }
    }

    @Test(arguments: UInt64(0)..<20)
    func `the pool keeps its limits, and no call waits without need`(seed: UInt64) throws {
        let origins = try ["http://a", "http://b", "https://a"].map { try OutboundURL($0).origin }
        var random = SplitMix64(seed: seed)
        var model = Model()

        for call in UInt64(0)..<300 {
            switch random.next(in: 0..<8) {
            case 0, 1: if let id = model.busy.randomElement(using: &random) { try model.step(.release(id)) }
            case 2: if let id = (model.busy + model.idle).randomElement(using: &random) { try model.step(.remove(id)) }
            case 3:
                if let (call, origin) = model.waiting.randomElement(using: &random) {
                    try model.step(.cancel(call, origin))
                }
            default: try model.step(.acquire(call, origins[random.next(in: 0..<3)]))
            }
        }
        while let id = (model.busy + model.idle).first { try model.step(.remove(id)) }

        #expect(model.waiting.isEmpty && model.pool.isEmpty)
    }
}
