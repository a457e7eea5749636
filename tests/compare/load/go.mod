module quorate.example/compare/load

go 1.26.0
