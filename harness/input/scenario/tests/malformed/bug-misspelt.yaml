target:
  kind: quorum
  bug: tie-broken-by-arival
