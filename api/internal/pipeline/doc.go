// Package pipeline authenticates a request, applies the limits that all subjects share, and gets the request to the leader. The
// subjects register their routes with it, and it imports none of them.
//
// # Writing an endpoint
//
// A handler takes and returns objects of package types. This one would belong in package tenantapi:
//
//	// renameTenant gives a tenant another name.
//	func renameTenant(ctx context.Context, req *request, in types.NewName) (*types.Tenant, error) {
//		t, err := req.Tenant(ctx)
//		if err != nil {
//			return nil, err
//		}
//		r, err := req.Commit(ctx, fsm.UpdateTenant{Tenant: t.ID, SetName: true, Name: in.Name}, tenantRefusal)
//		if err != nil {
//			return nil, err
//		}
//		return tenantOf(r.Tenant), nil
//	}
//
// It needs a row in the subject's routes.go, and then `go generate ./api` describes it:
//
//	{Method: "PUT", Path: oneTenant + "/name", Role: pipeline.RoleAdmin, Limit: pipeline.SmallBodyBytes,
//		Endpoint: pipeline.Handle(renameTenant, pipeline.OK("tenant_renamed"))},
//
// A handler changes the state by [Caller.Commit]. Before it reads the Directory, it calls [Caller.CatchUp], as [Request.Tenant] does.
// It runs other work for the leader in [Caller.OnLeader]. It must return the errors of these calls as they are: at a follower, the
// error is the redirect or the leader's response. To refuse a request, it returns a problem (RFC 9457) of package problem.
//
// [Handle] reads the request as the type's tags say (package codec). [Coded] takes a decoder and an encoder that were written by hand,
// where speed counts. [Raw] is for responses that are not of package types.
//
// # The way of a request
//
//	Server.ServeHTTP   gives the request its id, and refuses unusual paths
//	httprouter         finds the route among the registered ones
//	exchange.check     makes the checks below
//	Endpoint.serve     decodes the request, calls the handler, and encodes its response
//	exchange.respond   sends the response or the problem
//
// Each check refuses a request by a problem:
//
//	requirePlace    503 if there are too many connections, in all or from one address
//	limitAddress    429 if the address sends too many requests
//	requireNode     503 until the node has started
//	checkContent    the body's encoding, media type and declared length
//	authenticate    the API key, the admin token, or the ticket of another node
//	authorize       the API key's scope
//	checkQuery      parameters that the route does not have
//	readBody        bodies above the route's limit
//
// # Callers
//
// Three types hold a request, and each embeds the one before it:
//
//	Caller     the client and the way to the leader; no protocol
//	Request    what a handler reads of HTTP
//	exchange   the checks and the response
//
// A subject wraps the Request in a type of its own, which adds the subject's state. [Route] and [Endpoint] have that type as a
// parameter, so a handler of another subject does not compile. Each subject also declares the methods that it needs of the node, and
// its own Attach takes that interface, so a node that lacks a method does not compile either.
//
// The lock listener has only a Caller, in a [Conn].
//
// The pages of the Backoffice call the API in this process. Their requests have no credentials: the context says who is signed in, and
// authenticate looks that up. A follower forwards them in every mode.
//
// # Followers
//
// Only the leader applies changes and serves linearizable reads. A follower redirects such a request (307) or forwards it, as
// configured. Most clients drop the Authorization header when a redirect leads to another host. So the new URL has a ticket:
// it authenticates this one request, once, within ten seconds. An invalid ticket gets 503, which clients retry, and not 403.
// The admin's client gets no ticket, so its requests are forwarded. A request is forwarded only once, with a ticket that proves it.
//
// While there is no leader, a request waits for about as long as an election takes. If it is unknown whether a request was
// applied, it is sent again under the same id, unless that could change more than the first attempt. [Resend] says which.
package pipeline
