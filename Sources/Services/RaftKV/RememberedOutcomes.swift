internal import ClusterCore
internal import WireFormat

/// What came of the newest requests that may come again.
struct RememberedOutcomes: Sendable {
    private var outcomes: [IdempotencyKey: KeyValueOutcome] = [:]

    /// In the order in which they came; a ring once it is full.
    private var order: [IdempotencyKey] = []
    private var oldest = 0

    subscript(request: IdempotencyKey) -> KeyValueOutcome? { self.outcomes[request] }

    mutating func add(_ outcome: KeyValueOutcome, for request: IdempotencyKey, limit: Int) {
        if self.order.count < limit {
            self.order.append(request)
        } else {
            self.outcomes[self.order[self.oldest]] = nil
            self.order[self.oldest] = request
            self.oldest = (self.oldest + 1) % limit
        }
        self.outcomes[request] = outcome
    }

    /// Oldest first.
    func append(to writer: inout ByteWriter) {
        for place in self.order.indices {
            let request = self.order[(self.oldest + place) % self.order.count]
            request.append(to: &writer)
            writer.append((self.outcomes[request] ?? .unreadable).encoded)
        }
    }

    mutating func restore(_ reader: inout ByteReader, limit: Int) -> Bool {
        self = RememberedOutcomes()
        while reader.count > 0 {
            guard let request = IdempotencyKey(&reader), let outcome = KeyValueOutcome(&reader),
                self.order.count < limit
            else { return false }
            self.add(outcome, for: request, limit: limit)
        }
        return true
    }
}
