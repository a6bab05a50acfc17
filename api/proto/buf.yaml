version: v2
lint:
  use:
    - STANDARD
    - COMMENTS
  except:
    # Google's AIPs 131 and 133 have Get and Create return the resource itself, not a response message.
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_RESPONSE_STANDARD_NAME
breaking:
  use:
    - FILE
