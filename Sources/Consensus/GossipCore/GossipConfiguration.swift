/// How a member probes and suspects; times in milliseconds.
///
/// Source: Das, Gupta, Motivala, "SWIM", DSN 2002; Dadgar, Phillips, Currey, "Lifeguard", DSN-W 2018.
package struct GossipConfiguration: Hashable, Sendable {
    /// From one probe to the next, where this member is well.
    package var probeInterval: Int64 = 800

    /// How long an answer may take before others are asked to probe as well.
    package var probeTimeout: Int64 = 400

    /// How many others are asked.
    package var indirectProbeCount = 3

    /// A suspicion lasts so many probe intervals, times the logarithm of the number of members, where others confirm it.
    package var suspicionMultiplier: Int64 = 4

    /// And so many times as long where nobody does.
    package var suspicionFactorMaximum: Int64 = 6

    /// How badly off a member may think that it is: each step makes it as much slower to judge others as the first.
    package var awarenessMaximum = 8

    /// The time between two heartbeats to a monitored member.
    package var heartbeatInterval: Int64 = 200

    /// The delay of a heartbeat that is no evidence of a failure.
    package var toleratedPause: Int64 = 800

    /// The phi at which a monitored member is unreachable: after 1.5 s of silence if heartbeats were regular.
    package var phiThreshold = 8.0

    /// The phi at which a monitored member is left out of this member's majority, 0.2 s earlier.
    package var minorityPhiThreshold = 3.0

    /// The time without an acknowledged heartbeat after which a monitored member is unreachable, whatever its phi.
    package var acknowledgementTimeout: Int64 = 5_000

    /// Whether a relayed acknowledgement is valid only with the signature of the probed member.
    package var requiresSignedRelays = false

    /// From one exchange of everything with somebody to the next.
    package var syncInterval: Int64 = 30_000

    /// An update goes out so many times, times the logarithm of the number of members.
    package var transmitMultiplier = 4
    package var updatesPerMessageLimit = 16

    /// Members that are known at most; others are ignored.
    package var membersLimit = 4_096

    package init() {}
}
