/// The pure decisions about which queries of a node run, so that no client or reader can hold all places.
struct AdmissionQueue {
    struct Request: Equatable {
        let client: Int32
        let user: String
        let isAdmin: Bool
        /// Whether the query only inspects or controls the server.
        let isAdministrative: Bool

        /// Whether it reads no table but `pg_stat_activity`, and can therefore stop slow queries of the catalogs.
        var controlsClients: Bool = false
    }

    /// The numbers of ordinary queries that a node, a user with the role `read` and a connection run at once.
    static let limits = (node: 4, reader: 3, client: 2)

    private(set) var running: [(number: Int, request: Request)] = []
    private(set) var waiting: [(number: Int, request: Request)] = []

    /// Queues a query, and returns the numbers of the queries that start.
    mutating func add(_ request: Request, number: Int) -> [Int] {
        self.waiting.append((number, request))
        return self.start()
    }

    /// Removes a running or waiting query, and returns the numbers of the queries that start.
    mutating func remove(_ number: Int) -> [Int] {
        self.running.removeAll { $0.number == number }
        self.waiting.removeAll { $0.number == number }
        return self.start()
    }

    /// Returns why a query cannot start now, or nil if it can.
    func obstacle(to request: Request) -> String? {
        // Administrative queries have one more place. Administrators have a second, and a third to control clients.
        let spare = request.isAdministrative ? (request.isAdmin ? (request.controlsClients ? 3 : 2) : 1) : 0
        let own = self.running.count { $0.request.client == request.client }
        if own >= Self.limits.client + spare { return "this connection already runs \(own) queries" }
        let readers = self.running.count { !$0.request.isAdmin && $0.request.user == request.user }
        if !request.isAdmin, readers >= Self.limits.reader + spare {
            return "this user already runs \(readers) queries"
        }
        // A running administrative query has the spare place, and not the last one that a reader must leave to others.
        let isSpareUsed = self.running.contains { $0.request.isAdministrative }
        let limit = Self.limits.node + max(spare, isSpareUsed ? 1 : 0)
        return self.running.count >= limit ? "\(self.running.count) others are running" : nil
    }

    /// Starts the oldest queries that may run, but first those whose users have the fewest running.
    private mutating func start() -> [Int] {
        var started: [Int] = []
        while true {
            let ready = self.waiting.indices.filter { self.obstacle(to: self.waiting[$0].request) == nil }
            let loads = ready.map { index in
                (self.running.count { $0.request.user == self.waiting[index].request.user }, index)
            }
            guard let (_, index) = loads.min(by: <) else { return started }
            started.append(self.waiting[index].number)
            self.running.append(self.waiting.remove(at: index))
        }
    }
}
