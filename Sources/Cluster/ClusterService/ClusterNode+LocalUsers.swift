internal import NIOCore
internal import Platform

extension ClusterNode {
    /// Throws if an unsecured connection comes from another user, whose node would receive all data and run any job.
    func checkUser(of channel: any Channel) throws(ChannelError) {
        let endpoint = { (address: SocketAddress?) in (host: address?.ipAddress ?? "", port: address?.port ?? 0) }
        let (client, server) = (endpoint(channel.remoteAddress), endpoint(channel.localAddress))
        if self.configuration.localUsers?.refusal(of: client, at: server) != nil { throw .ioOnClosedChannel }
    }
}
