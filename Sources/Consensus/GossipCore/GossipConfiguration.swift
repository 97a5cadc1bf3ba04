/// The parameters for probing and suspecting members.
///
/// Times are in milliseconds.
///
/// Source: Das, Gupta, Motivala, "SWIM", DSN 2002; Dadgar, Phillips, Currey, "Lifeguard", DSN-W 2018.
package struct GossipConfiguration: Hashable, Sendable {
    /// The interval between probes while this member is healthy.
    package var probeInterval: Int64 = 800

    /// The time to wait for an acknowledgement before asking other members to probe indirectly.
    package var probeTimeout: Int64 = 400

    /// The number of members that are asked to probe indirectly.
    package var indirectProbeCount = 3

    /// The suspicion timeout, in probe intervals, that applies once other members have confirmed the suspicion.
    ///
    /// It is multiplied by the logarithm of the member count.
    package var suspicionMultiplier: Int64 = 4

    /// The factor by which the timeout of an unconfirmed suspicion exceeds that of a confirmed one.
    package var suspicionFactorMaximum: Int64 = 6

    /// The maximum local health score.
    ///
    /// Each point lengthens the probe interval and the probe timeout by their base values.
    package var awarenessMaximum = 8

    /// The time between two heartbeats to a monitored member.
    package var heartbeatInterval: Int64 = 200

    /// The heartbeat delay that is tolerated without being treated as evidence of a failure.
    package var toleratedPause: Int64 = 800

    /// The suspicion level (phi) at which a monitored member is declared unreachable.
    ///
    /// With regular heartbeats, it is reached after 1.5 s of silence.
    package var phiThreshold = 8.0

    /// The suspicion level (phi) at which a monitored member is treated as lost when checking for a majority.
    ///
    /// It is reached 0.2 s before the member is declared unreachable.
    package var minorityPhiThreshold = 3.0

    /// The time without an acknowledged heartbeat after which a monitored member is declared unreachable, regardless of
    /// its suspicion level.
    package var acknowledgementTimeout: Int64 = 5_000

    /// Whether a relayed acknowledgement is valid only with the signature of the probed member.
    package var requiresSignedRelays = false

    /// The interval between full state exchanges with a random member.
    package var syncInterval: Int64 = 30_000

    /// The number of times that an update is transmitted.
    ///
    /// It is multiplied by the logarithm of the member count.
    package var transmitMultiplier = 4
    package var updatesPerMessageLimit = 16

    /// The maximum number of known members.
    ///
    /// Further members are ignored.
    package var membersLimit = 4_096

    package init() {}

    /// The part of the time to detect a monitored member's failure that follows the tolerated pause.
    private static let accrualTime: Int64 = 700

    /// Multiplies the time that it takes to detect a failure.
    package mutating func lengthenTimeouts(by factor: Int64) {
        self.probeInterval *= factor
        self.probeTimeout *= factor
        self.acknowledgementTimeout *= factor
        self.toleratedPause = (self.toleratedPause + Self.accrualTime) * factor - Self.accrualTime
    }
}
