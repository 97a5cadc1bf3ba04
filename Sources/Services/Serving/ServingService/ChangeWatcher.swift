internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import Locks
internal import NIOCore
internal import NIOPosix

/// A watcher that serves long polls for map changes from this node's replica, on behalf of event streams.
///
/// Isolation: any thread.
final class ChangeWatcher: DataFollower {
    /// A long poll that completes exactly once, when changes arrive, the timeout expires or the client disconnects.
    final class Poll: Sendable {
        private let completion: Mutex<StoreReader.Completion?>

        init(_ completion: @escaping StoreReader.Completion) { self.completion = Mutex(completion) }

        func complete(_ outcome: CallOutcome) { self.completion.withLock { $0.take() }?(outcome) }
    }

    /// The maps and version that a poll watches.
    ///
    /// Streams at the same position share one lookup.
    private struct Position: Hashable {
        let maps: [String]
        let after: UInt64
        let eventual: [EventualCursor]
    }

    private struct Group {
        /// The latest version up to which the group's maps are known to be unchanged.
        var checked: UInt64
        let deadline: Int64
        var polls: [Poll] = []
    }

    private let log: any DataLog
    private let groups = Mutex<[Position: Group]>([:])

    /// The heartbeat interval of an idle stream.
    private static let pollMilliseconds: Int64 = 10_000

    /// The polling interval for eventually consistent maps, which do not send change notifications.
    private static let eventualMilliseconds: Int64 = 50

    init(_ log: any DataLog) {
        self.log = log
        log.add(self)
    }

    func close() { self.log.remove(self) }

    func add(_ poll: Poll, for maps: [String], after version: UInt64, eventual: [EventualCursor], at now: Int64) {
        self.groups.withLock { groups in
            let empty = Group(checked: version, deadline: now + Self.pollMilliseconds)
            groups[Position(maps: Set(maps).sorted(), after: version, eventual: eventual), default: empty].polls.append(
                poll
            )
        }
        self.log.show(to: self)
    }

    /// Completes the polls that are due, and returns the time of the next tick.
    func tick(at now: Int64) -> Int64 {
        let (expired, hasCursors) = self.groups.withLock { groups in
            let due = groups.filter { $0.value.deadline <= now || $0.key.eventual.contains(where: \.isOutdated) }
            let hasCursors = groups.keys.contains { !$0.eventual.isEmpty }
            return (due.keys.compactMap { groups.removeValue(forKey: $0) }, hasCursors)
        }
        for group in expired { for poll in group.polls { poll.complete(.changes([], through: group.checked)) } }
        return hasCursors ? now + Self.eventualMilliseconds : .max
    }

    func changed(_ store: DataStore, _ places: DataPlaces) {
        let answered = self.groups.withLock { groups in
            var answered: [(polls: [Poll], outcome: CallOutcome)] = []
            for (position, group) in groups where !position.maps.isEmpty && store.mapsVersion > group.checked {
                let outcome = Self.changes(of: position.maps, after: group.checked, in: store)
                if case .changes(let changes, let version) = outcome, changes.isEmpty {
                    groups[position]?.checked = version
                } else {
                    groups[position] = nil
                    answered.append((group.polls, outcome))
                }
            }
            return answered
        }
        guard !answered.isEmpty else { return }
        // A resumed task may call the log, which is not allowed from within the log's own callbacks.
        MultiThreadedEventLoopGroup.singleton.next().execute {
            for (polls, outcome) in answered { for poll in polls { poll.complete(outcome) } }
        }
    }

    private static func changes(of maps: [String], after version: UInt64, in store: DataStore) -> CallOutcome {
        var (found, through) = ([CallOutcome.Change](), UInt64.max)
        for map in maps {
            let query = DataQuery.changes(space: DataKey.space(ofMap: map), after: version)
            guard let page = try? MapChanges(from: store.reply(query.encoded)), let changes = page.changes else {
                return .failure(CallOutcome.lostChanges(of: map))
            }
            through = min(through, page.through)
            found += changes.map {
                CallOutcome.Change(map: map, key: Array($0.key.key), value: $0.value, version: $0.version)
            }
        }
        return .changes(found.filter { $0.version <= through }.sorted { $0.version < $1.version }, through: through)
    }
}
