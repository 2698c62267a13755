/// What a listener for clients needs of a node: SQL on behalf of a principal, and the node's status.
package typealias ClientAccess = SQLProvider & Telemetry

/// Everything that a front end can ask of a node. `NodeRuntime` implements it; tests use a scripted stand-in.
package typealias NodeAccess = SQLProvider & Telemetry & Administration
