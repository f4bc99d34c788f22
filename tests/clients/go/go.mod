module driver

go 1.19

require lockd v0.0.0

replace lockd => ../../../libclient/go
