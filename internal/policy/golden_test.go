package policy

// goldenRequest is what an operator's command reads about the transaction of newForeign.
const goldenRequest = `{
 "version": 1,
 "request": "ab00000000000000000000000000000000000000000000000000000000000000",
 "kind": "transaction",
 "network": "regtest",
 "key": "02989c0b76cb563971fdc9bef31ec06c3560f3249d6ee9e5d83c57625596e05f6f",
 "txid": "4fe55c8409c75cadcbf7539c4329d52e49c39efda6be3be1722143303a504c9f",
 "tx": "02000000036903390fce22cc436a5077f925766da9f7da2f96c3e2a0637fd1ce48d7c030160000000000fdffffff70129bac08bd3c685388dae56255c5b9a8258e05cbb3781f81550856c886bc960100000000fdffffffa89e677b7deb305b713909c2c2faaec7ad7484e084d5f7f4d6b3ff6061a784b10200000000fdffffff02400d03000000000016001400d3887dcd7f247120bf9cf7b7a62b7d8ea63e07d07e01000000000022512008f8c826d325146a60f7f6ddd1dc0a7e046874c423c0635c41e87fae9692479100000000",
 "weight": 1028,
 "fee": 2000,
 "leaving": 202000,
 "inputs": [
  {
   "outpoint": "1630c0d748ced17f63a0e2c3962fdaf7a96d7625f977506a43cc22ce0f390369:0",
   "amount": 100000,
   "path": "/0/0"
  },
  {
   "outpoint": "96bc86c8560855811f78b3cb058e25a8b9c55562e5da8853683cbd08ac9b1270:1",
   "amount": 100000,
   "path": "/0/1"
  },
  {
   "outpoint": "b184a76160ffb3d6f4f7d584e08474adc7aefac2c20939715b30eb7d7b679ea8:2",
   "amount": 100000,
   "path": "/0/2"
  }
 ],
 "outputs": [
  {
   "address": "bcrt1qqrfcslwd0uj8zg9lnnmm0f3t0k82v0s8848sgd",
   "amount": 200000
  },
  {
   "address": "bcrt1ppruvsfkny52x5c8h7mwarhq20czxsaxyy0qxxhzpapl6a95jg7gsh8lff9",
   "amount": 98000,
   "path": "/1/1"
  }
 ]
}`
