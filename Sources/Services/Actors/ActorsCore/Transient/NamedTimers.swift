package import Engine
internal import HeapModule

/// The named timers of a shard's transient actors.
///
/// A timer that has fired is retained until its actor receives the message, so that it can still be replaced or
/// cancelled.
struct NamedTimers {
    /// The form of a timer that is transferred when its actor migrates to another node.
    struct Portable: Hashable, Sendable {
        let name: [UInt8]
        let content: [UInt8]
        let remainingMilliseconds: Int64
    }

    /// An entry in the timer queue.
    ///
    /// It is obsolete if the timer with the same name now has a different number.
    struct Alarm: Comparable {
        let time: Int64
        let number: Int64
        let actor: TransientID
        let name: [UInt8]

        static func < (left: Alarm, right: Alarm) -> Bool { (left.time, left.number) < (right.time, right.number) }
    }

    private struct Timer {
        let time: Int64
        let number: Int64
        let content: [UInt8]
    }

    private var timers: [TransientID: [[UInt8]: Timer]] = [:]
    private var alarms = Heap<Alarm>()
    private var count = 0
    private(set) var byteCount = 0

    /// The memory overhead of a timer in bytes, excluding its name and message.
    private static let overheadBytes = 384

    /// The purge threshold for obsolete timer queue entries.
    ///
    /// They are purged once they outnumber the active timers by more than this number.
    private static let obsoleteLimit = 64

    /// The due time of the next timer that has not fired.
    var next: Int64? { self.alarms.min?.time }

    /// Sets or replaces a timer; `number` must be unique.
    mutating func set(_ name: [UInt8], of actor: TransientID, content: [UInt8], at time: Int64, number: Int64) {
        self.cancel(name, of: actor)
        self.timers[actor, default: [:]][name] = Timer(time: time, number: number, content: content)
        self.alarms.insert(Alarm(time: time, number: number, actor: actor, name: name))
        self.count += 1
        self.byteCount += name.count + content.count + Self.overheadBytes
    }

    mutating func cancel(_ name: [UInt8], of actor: TransientID) {
        guard let timer = self.timers[actor]?.removeValue(forKey: name) else { return }
        if self.timers[actor]?.isEmpty == true { self.timers[actor] = nil }
        self.count -= 1
        self.byteCount -= name.count + timer.content.count + Self.overheadBytes
        self.dropObsoleteAlarms()
    }

    /// Removes all timers of an actor, and returns them in the order in which they would have fired.
    @discardableResult
    mutating func removeAll(of actor: TransientID, at now: Int64) -> [Portable] {
        guard self.count > 0, let timers = self.timers[actor] else { return [] }
        for name in timers.keys { self.cancel(name, of: actor) }
        return timers.sorted { ($0.value.time, $0.value.number) < ($1.value.time, $1.value.number) }
            .map {
                Portable(name: $0.key, content: $0.value.content, remainingMilliseconds: max(0, $0.value.time - now))
            }
    }

    /// Fires the next timer that is due.
    mutating func fire(at now: Int64) -> Alarm? {
        guard let time = self.next, time <= now else { return nil }
        defer { self.dropObsoleteAlarms() }
        return self.alarms.popMin()
    }

    /// Returns the message of a timer that has fired, or nil if the timer has since been replaced or cancelled.
    func content(of name: [UInt8], number: Int64, of actor: TransientID) -> [UInt8]? {
        self.timers[actor]?[name].flatMap { $0.number == number ? $0.content : nil }
    }

    private func isCurrent(_ alarm: Alarm) -> Bool { self.timers[alarm.actor]?[alarm.name]?.number == alarm.number }

    /// Removes obsolete entries from the front of the timer queue, because any remaining entry would keep the program
    /// from exiting.
    private mutating func dropObsoleteAlarms() {
        if self.alarms.count > 2 * self.count + Self.obsoleteLimit {
            self.alarms = Heap(self.alarms.unordered.filter(self.isCurrent))
        }
        while let first = self.alarms.min, !self.isCurrent(first) { self.alarms.removeMin() }
    }
}

extension TransientActors {
    mutating func apply(_ change: ActorStep.TimerChange, of actor: TransientID) {
        guard case .set(let name, let content, let milliseconds) = change else {
            return self.namedTimers.cancel(change.name, of: actor)
        }
        // Round up, because part of the current millisecond has already elapsed.
        let time = self.moment.now + min(milliseconds, Int64.max / 2) + 1
        self.namedTimers.set(name, of: actor, content: content, at: time, number: self.makeNumber())
    }

    /// Returns the message of a named timer that has fired and is still valid.
    package func timerMessage(_ signal: Signal, of actor: TransientID) -> [UInt8]? {
        guard case .timer(let name, let number) = signal else { return nil }
        return self.namedTimers.content(of: name, number: number, of: actor)
    }
}
