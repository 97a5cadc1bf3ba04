internal import Platform

/// The clock that the timestamps of messages follow.
enum WallTime {
    /// The current time in milliseconds since 1970.
    static var now: Int64 { SystemWallClock().millisecondsSince1970 }
}
